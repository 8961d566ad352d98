"""Uses the page of services on a phone and on a desktop.

services.py URL TOKEN RESOLVER_RULE   prints the faults of the page, and then waits until it shows gitea by itself
"""

import json
import sys

from browser import chromium, follow, inspect, log_in, new_context, press

BASE, TOKEN, RULE = sys.argv[1:]
HEIGHT = 844

with chromium(f"--host-resolver-rules={RULE}") as browser:
    page, noted = new_context(browser).new_page(), []
    follow(page, BASE, noted)
    page.goto(BASE + "login")
    log_in(page, TOKEN)
    for width in [390, 1280]:
        page.set_viewport_size({"width": width, "height": HEIGHT})
        page.goto(BASE)
        page.get_by_role("link", name="1 needs a look").wait_for()
        press(page, "Services", "link")
        page.get_by_role("heading", name="14 services on 2 hosts; 1 needs a look").wait_for()
        assert page.get_by_text("crashed", exact=True).bounding_box()["y"] < HEIGHT / 2
        with page.expect_popup() as application:
            page.get_by_role("link", name="grafana.home.arpa").click()
        application.value.get_by_text("This is grafana.").wait_for()
        application.value.close()
        assert page.evaluate("document.documentElement.scrollHeight") <= 3 * HEIGHT
        reason = page.get_by_text("Its label coredns.hostname is not read")
        assert "coredns.host.name=wiki.home.arpa" in reason.inner_text()
    page.goto(BASE + "services")
    noted += inspect(page, "services")

    page.get_by_label("Name, state, project, host or port").fill("Attic tools")
    press(page, "Search")
    page.get_by_role("heading", name="2 matching services").wait_for()
    page.get_by_text("mosquitto, 2 names").click()
    print(json.dumps(noted), flush=True)
    page.get_by_role("link", name="gitea.home.arpa").wait_for()
    assert page.get_by_text("mosquitto.attic.home.arpa").is_visible()
    assert page.locator(":focus").inner_text() == "container mosquitto, 2 names tools"
