"""Chooses the upstreams on a phone.

upstreams.py choose URL PASSWORD   sets a provider, the router and a zone, and says what it saw. After a line on
                                   standard input, it undoes all three and prints the faults of the page
"""

# mypy: allow-untyped-calls

import json
from typing import Any

from browser import follow, inspect, new_context, press, run

PHONE = {"width": 390, "height": 844}


def choose(browser: Any, base: str, password: str) -> list[str]:
    page = new_context(browser, viewport=PHONE, has_touch=True).new_page()
    noted: list[str] = []
    follow(page, base, noted)
    page.goto(base + "login")
    page.get_by_label("Password").fill(password)
    press(page, "Log in")
    press(page, "Change upstreams", "link")

    page.locator("[name=provider][value=cloudflare-family]").tap()
    press(page, "Save servers")
    assert page.locator("[name=provider][value=cloudflare-family]").is_checked()
    gateway = page.get_by_label("Address of the router").input_value()
    press(page, "Use the router")

    page.get_by_label("Domain or address range").fill("corp")
    page.get_by_label("Servers for it").fill("google")
    press(page, "Add zone")
    refusal = page.locator("[role=alert]:visible").inner_text()
    assert page.get_by_label("Servers for it").input_value() == "google"
    # This state has the most parts: the settings, a refusal and a form with its input.
    faults: list[str] = inspect(page, "upstreams")
    page.set_viewport_size(PHONE)
    press(page, "Apply anyway")
    print(json.dumps({"gateway": gateway, "refusal": refusal}), flush=True)
    input()

    with page.expect_navigation():
        page.get_by_role("button", name="Remove").tap()
    press(page, "Stop using the router")
    press(page, "Back to the Corefile")
    # The browser logs the status of the refusal.
    return faults + [note for note in noted if "status of 422" not in note]


run(choose)
