"""Does a parent's jobs on a phone, and counts the taps.

family.py jobs URL TOKEN     does a job for each line on standard input, and reports it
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


run(jobs, outage)
