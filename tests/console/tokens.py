"""Adds a token on a phone, waits for a line of input, and removes the token.

tokens.py add_and_remove URL TOKEN
"""

import json

from browser import inspect, log_in, new_context, press, run

PHONE = {"width": 390, "height": 844}


def add_and_remove(browser, base, token):
    page = new_context(browser, viewport=PHONE, has_touch=True).new_page()
    seen = {"messages": []}

    def submit(button):
        press(page, button)
        seen["messages"] += page.locator("#result > p").all_inner_texts()

    def add():
        page.get_by_label("Program").fill("Home Assistant")
        page.get_by_label("Read and change").check()
        submit("Add token")

    page.goto(base)
    page.get_by_text("More", exact=True).tap()
    press(page, "Tokens", "link")
    log_in(page, token)
    add()
    secret = page.locator("#secret").inner_text()
    page.locator("#secret").tap()
    seen["faults"] = inspect(page, "new token")
    page.set_viewport_size(PHONE)
    print(json.dumps({"secret": secret}), flush=True)
    input()

    add()
    seen["is_shown_again"] = secret in page.content()
    submit("Remove Home Assistant")
    return seen


run(add_and_remove)
