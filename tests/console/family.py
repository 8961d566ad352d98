"""Does a parent's jobs on a phone, and counts the taps.

family.py jobs URL TOKEN     does a job for each line on standard input, and reports it
family.py place URL TOKEN    checks that switches and buttons keep the page, the place and the focus
family.py outage URL TOKEN   prints the text of the overview, and again once the page has noticed that its server is gone
"""

import json

from browser import log_in, new_context, run

# Each step is one tap, also the one that puts the cursor into a field.
KIDS, TABLET = ("link", "kids"), ("link", "小明的平板")
JOBS = {
    "block": [KIDS, ("summary", "YouTube"), ("button", "Block at these times: YouTube")],
    "allow": [KIDS, ("button", "Allow for 1 hour: YouTube")],
    "link": [KIDS, ("textbox", "Site or link", "https://ads.example.net/watch?v=1"), ("button", "Allow 15 minutes")],
    "offline": [KIDS, TABLET, ("button", "Take offline until I end it")],
    "online": [("button", "Bring online: 小明的平板")],
    "more time": [KIDS, TABLET, ("button", "30 more minutes for 小明的平板")],
}
# The controls to tap on each page, and what keeps the focus: the control, or its row or section if its job removes it.
PLACES = {
    "": [("button", "Take offline: kids", "tr"), ("button", "Bring online: kids", "tr")]
    + [("button", "Pause for 5 min", "section"), ("button", "Resume blocking", "section")],
    "group?name=kids&service=tube": [("switch", name, "button") for name in ["Safe search", "Block YouTube", "Use lists", "Block adult sites"]]
    + [("summary", "YouTube", None), ("button", "Block at these times: YouTube", "button"), ("button", "Add offline time", "button")],
    "client?client=xiao-ming-de-ping-ban": [("button", "Pause for 30 min", "button"), ("button", "Save", "button")]
    + [("button", "Take offline for 2 hours", "section")],
}


def open_phone(browser, base, token):
    context = new_context(browser, viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True, timezone_id="UTC")
    page = context.new_page()
    page.goto(base + "login")
    log_in(page, token)
    return page


def jobs(browser, base, token):
    page = open_phone(browser, base, token)
    for job, steps in JOBS.items():
        input()
        page.goto(base)
        for role, name, *typed in steps:
            control = page.locator(role, has_text=name) if role == "summary" else page.get_by_role(role, name=name)
            if role in ("link", "button"):
                before = page.url
                with page.expect_navigation():
                    control.tap()
                assert role == "link" or page.url == before, f"{name} leads from {before} to {page.url}"
            else:
                control.tap()
            if typed:
                page.keyboard.insert_text(*typed)
            assert page.evaluate("document.documentElement.scrollWidth") <= 390, page.url
        text = page.locator("main").inner_text()
        print(json.dumps({"job": job, "taps": len(steps), "text": text}), flush=True)
    input()
    return "done"


def outage(browser, base, token):
    page = open_phone(browser, base, token)
    page.goto(base)
    print(json.dumps(page.locator("main").inner_text()), flush=True)
    page.get_by_text("does not respond").wait_for()
    return page.locator("main").inner_text()


def place(browser, base, token):
    page = open_phone(browser, base, token)
    for path, steps in PLACES.items():
        page.goto(base + path)
        for number, (role, name, focused) in enumerate(steps):
            if role == "summary":
                page.locator(role, has_text=name).tap()
                continue
            control = page.get_by_role(role, name=name, exact=True)
            # The confirmation must not cover a control at either end of the screen.
            control.evaluate("(control, top) => scrollBy(0, control.getBoundingClientRect().top - top)", [100, 700][number % 2])
            before = control.evaluate("(control, outer) => control.closest(outer).getBoundingClientRect().top", focused)
            with page.expect_navigation():
                control.tap()
            assert page.url == base + path, f"{name} leads to {page.url}"
            after, result = page.locator(f"{focused}:focus").bounding_box(), page.locator("#result").bounding_box()
            # If a banner goes away, a page that is already at its top cannot make up for that.
            has_lost_banner = name == "Resume blocking" and page.evaluate("scrollY") == 0
            assert abs(after["y"] - before) < 2 or has_lost_banner, f"{name} moves from {before} to {after}"
            assert 0 <= result["y"] <= 844 - result["height"], f"{name}: {result}"
            if focused == "button":
                assert control.evaluate("control => control === document.activeElement"), name
                assert not -after["height"] < after["y"] - result["y"] < result["height"], f"{name} is covered"
            page.get_by_role("button", name="Close").tap()
    return "done"


run(jobs, outage, place)
