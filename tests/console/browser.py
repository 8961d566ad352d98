"""Looks at pages with Chromium, and says in JSON what it sees.

browser.py look URL...        faults of accessibility, words of the browser's console, requests to other
                              hosts, and what is wider than the screen, of three pages each: light and dark,
                              wide and narrow. With PICTURES=FOLDER, pictures as well
browser.py look_logged_in URL TOKEN PATH...
                              the same checks for the login page, and for each PATH after the login
browser.py allow URL TOKEN    logs in and changes rules and pauses without JavaScript, and lists what it saw
browser.py edit_records URL TOKEN
                              adds, edits and deletes a record without JavaScript, and checks the layout of those pages
browser.py plain URL NAME     the rows of `records` and the explanation of a name, without JavaScript
browser.py live URL TEXT      says "open", then "seen" as soon as the page has the text by itself
browser.py gone URL           says "open", then "gone" and "back" as the page's notice about its server comes and goes
browser.py walk URL           follows every link and form in the frame of a page
browser.py queries URL TOKEN  searches the query log and presses its buttons without JavaScript, and checks its layout

The variable CHROMIUM gives the path of the browser.
"""

# Files that mypy checks import this one, which has no types.
# mypy: ignore-errors

import ctypes
import errno
import json
import os
import re
import socket
import struct
import sys
from contextlib import contextmanager

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import sync_playwright

# Colours alone tell a dark page from a light one.
ALL, CONTRAST = {"resultTypes": ["violations"]}, {"runOnly": ["color-contrast"], "resultTypes": ["violations"]}
CHECK = "rules => axe.run(document, rules).then(found => found.violations)"
WRAPPED = """() => [...document.querySelectorAll(".rows th a, h1 span")].filter(name => {
    const range = document.createRange();
    range.selectNodeContents(name);
    return new Set([...range.getClientRects()].filter(box => box.width).map(box => box.top)).size > 1;
}).map(name => name.textContent)"""
SIZES = {"wide": (1280, 900), "narrow": (360, 740)}
TIMEOUT_MS = 120_000


def new_context(browser, **options):
    """Returns a browser context that waits long enough for a busy machine."""
    context = browser.new_context(**options)
    context.set_default_timeout(TIMEOUT_MS)
    return context


def follow(page, base, noted):
    """Notes what a page says to nobody, and whom else it asks."""
    page.on("console", lambda message: noted.append(f"{message.type}: {message.text}"))
    page.on("pageerror", lambda error: noted.append(f"error: {error}"))
    origin = "/".join(base.split("/")[:3]) + "/"
    page.on("request", lambda request: request.url.startswith((origin, "data:")) or noted.append(f"asks {request.url}"))


def inspect(page, what):
    """Returns the faults of the open page in both color schemes and sizes."""
    faults, pictures = [], os.environ.get("PICTURES")
    page.evaluate(AXE_SCRIPT)
    for scheme in ["light", "dark"]:
        page.emulate_media(color_scheme=scheme)
        for size, (width, height) in SIZES.items():
            page.set_viewport_size({"width": width, "height": height})
            where = f"{what} {scheme} {size}"
            rules = ALL if scheme == "light" else CONTRAST
            for fault in page.evaluate(CHECK, rules):
                nodes = [node["html"][:200] for node in fault["nodes"]]
                faults.append(f"{where}: {fault['id']}: {fault['help']}: {nodes}")
            if page.evaluate("document.documentElement.scrollWidth") > width:
                faults.append(f"{where}: wider than the screen")
            if size == "wide":
                faults += [f"{where}: {text} wraps" for text in page.evaluate(WRAPPED)]
            if pictures:
                # A screen as high as the page keeps the menu at its bottom.
                page.set_viewport_size({"width": 390 if size == "narrow" else width, "height": height})
                page.set_viewport_size({**page.viewport_size, "height": page.evaluate("document.documentElement.scrollHeight")})
                page.screenshot(path=f"{pictures}/{re.sub('[^a-z0-9]+', '-', where)}.png")
    return faults


def look(browser, *urls):
    faults = []
    for url in urls:
        name, _, base = url.partition("=")
        page = new_context(browser).new_page()
        noted = []
        follow(page, base, noted)
        for path in ["", "explain?name=photos.example.org", "records"]:
            page.goto(base + path, wait_until="load")
            faults += inspect(page, f"{name} {path.partition('?')[0] or 'home'}")
        faults += [f"{name}: {words}" for words in noted]
        page.close()
    return faults


def press(page, name, role="button"):
    """Presses a button or follows a link, and waits for the next page."""
    with page.expect_navigation():
        page.get_by_role(role, name=name, exact=True).click()


def log_in(page, token):
    page.get_by_label("Token").fill(token)
    press(page, "Log in")


def look_logged_in(browser, base, token, *paths):
    page = new_context(browser).new_page()
    noted = []
    follow(page, base, noted)
    page.goto(base + "login", wait_until="load")
    faults = inspect(page, "login")
    log_in(page, token)
    for path in paths:
        page.goto(base + path, wait_until="load")
        faults += inspect(page, path.partition("?")[0])
    return faults + noted


def allow(browser, base, token):
    context = new_context(browser, java_script_enabled=False)
    page = context.new_page()
    seen = {"headlines": [], "alerts": []}

    def note():
        seen["headlines"].append(page.locator("h1").inner_text())
        seen["alerts"] += page.get_by_role("alert").all_inner_texts()

    def rules():
        return page.locator(".rules th a").all_inner_texts()

    page.goto(base)
    press(page, "Blocking", "link")
    page.fill("#q", "https://shop.example.org/cart")
    press(page, "Explain")
    page.fill("#client", "192.168.1.7")
    press(page, "Explain")
    press(page, "Query them now", "link")
    note()
    press(page, "Log in to allow this name", "link")
    log_in(page, "mistyped")
    note()
    log_in(page, token)
    note()
    seen["cookie"] = {key: context.cookies()[0][key] for key in ["httpOnly", "sameSite"]}
    press(page, "Allow always for 192.168.1.7")
    note()

    # The login expires while the page is open.
    press(page, "Blocking", "link")
    context.clear_cookies()
    press(page, "Pause for 5 min")
    note()
    log_in(page, token)
    note()
    press(page, "Pause for 5 min")
    note()
    press(page, "End all pauses")
    note()
    page.fill("#rule-name", "games.example.org")
    press(page, "Block it")
    seen["rules"] = rules()
    press(page, "Remove the rule for games.example.org and all clients")
    note()
    press(page, "Undo")
    assert rules() == seen["rules"], rules()
    press(page, "Undo")
    page.get_by_text("More", exact=True).click()
    press(page, "Log out")
    press(page, "Blocking", "link")
    seen["after_logout"] = rules()
    return seen


def edit_records(browser, base, token):
    context = new_context(browser, java_script_enabled=False)
    page = context.new_page()
    seen = {}

    def values():
        return sorted(page.locator("tbody td:nth-child(3)").all_inner_texts())

    def add(value):
        page.get_by_label("Name", exact=True).fill("printer.example.org")
        page.get_by_label("Value", exact=True).fill(value)
        press(page, "Add record")

    page.goto(base + "records")
    press(page, "Log in", "link")
    log_in(page, token)
    add("192.0.2")
    typed = [page.get_by_label(label, exact=True).input_value() for label in ["Name", "Value"]]
    seen["rejected"] = [page.locator("h1").inner_text(), *typed]
    add("192.0.2.8")
    add("192.0.2.6")
    seen["question"] = page.locator("h1").inner_text()
    press(page, "Keep both")
    assert values() == ["192.0.2.6", "192.0.2.8"], values()
    add("192.0.2.9")
    press(page, "Use only 192.0.2.9")
    add("192.0.2.8")
    press(page, "Keep both")
    seen["added"] = values()
    press(page, "Edit printer.example.org A 192.0.2.8", "link")
    page.get_by_label("Value", exact=True).fill("192.0.2.7")
    page.get_by_label("TTL in seconds").fill("60")
    press(page, "Save")
    seen["edited"] = values()
    press(page, "Delete printer.example.org A 192.0.2.9")
    press(page, "Undo")
    assert values() == seen["edited"], values()
    press(page, "Delete printer.example.org A 192.0.2.9")
    seen["deleted"] = values()
    page.goto(base + "records")
    seen["places"] = [page.get_by_role("row", name=name).locator("td").last.inner_text() for name in ["router", "web"]]

    # The checks of the layout need JavaScript.
    page = new_context(browser, storage_state=context.storage_state()).new_page()
    seen["faults"] = []
    follow(page, base, seen["faults"])
    page.goto(base + "records", wait_until="load")
    seen["faults"] += inspect(page, "dynamic records")
    press(page, "Edit printer.example.org A 192.0.2.7", "link")
    seen["faults"] += inspect(page, "dynamic record")
    seen["has_utc"] = "UTC" in page.locator("main").inner_text()
    page.goto(base + "explain?name=printer.example.org", wait_until="load")
    seen["has_utc"] |= "UTC" in page.locator("main").inner_text()
    return seen


def plain(browser, base, name):
    page = new_context(browser, java_script_enabled=False).new_page()
    rows = []
    page.goto(base + "records")
    while True:
        rows += page.locator("tbody th").all_inner_texts()
        following = page.locator("a[rel=next]")
        if not following.count():
            break
        # A click returns while the next page is still being parsed.
        with page.expect_navigation():
            following.click()
    page.goto(base)
    page.fill("#q", name)
    page.click("button")
    return {"rows": rows, "title": page.locator("h1").inner_text(), "text": page.locator(".lead").inner_text()}


def live(browser, base, text):
    page = new_context(browser).new_page()
    # Without its timer, only an event can change the page.
    page.add_init_script("window.setInterval = () => 0")
    with page.expect_response("**/api/v1/events"):
        page.goto(base, wait_until="load")
    print(json.dumps("open"), flush=True)
    page.wait_for_function("text => document.body.textContent.includes(text)", arg=text, polling=10)
    return "seen"


def gone(browser, url):
    page = new_context(browser).new_page()
    page.goto(url, wait_until="load")
    notice = page.get_by_text("does not respond")
    for message, state in [("open", "hidden"), ("gone", "visible")]:
        notice.wait_for(state=state)
        print(json.dumps(message), flush=True)
    notice.wait_for(state="hidden")
    return "back"


def walk(browser, url):
    page = new_context(browser).new_page()
    noted, seen, bad = [], set(), []
    follow(page, url, noted)
    page.on("response", lambda answer: answer.status < 400 or bad.append(f"{answer.status} {answer.url}"))
    page.goto(url, wait_until="load")
    frame = page.frames[-1]
    home = frame.url
    links = ["."]
    while links:
        link = links.pop()
        if link in seen:
            continue
        seen.add(link)
        frame.goto(home + link.lstrip("."))
        if frame.locator("h1").count():
            found = frame.eval_on_selector_all("a[href]", "all => all.map(link => link.getAttribute('href'))")
            links += [link for link in found if not link.startswith("#")]
    frame.goto(home)
    frame.fill("#q", "immich.example.org")
    frame.click("button")
    frame.wait_for_selector(".route")
    # Pages that need a login have status 401, which the browser reports too.
    faults = [fault for fault in bad + noted if not fault.startswith("401 ") and "status of 401" not in fault]
    return {"seen": sorted(seen), "faults": faults}


def queries(browser, base, token):
    context = new_context(browser, java_script_enabled=False)
    page = context.new_page()
    page.goto(base + "queries")
    page.fill("#token", token)
    press(page, "Log in")
    seen = {"faults": check_queries_layout(browser, base, context.cookies())}
    with page.expect_navigation():
        page.click("#entries td a:has-text('kids-tablet')")
    page.select_option("#outcome", "blocked")
    press(page, "Search")
    seen["url"] = page.url.removeprefix(base)
    row = page.locator("#entries tr", has_text="shop.example.com")
    seen["row"] = " ".join(row.text_content().split())
    with page.expect_navigation():
        row.locator("th a").click()
    seen["explanation"] = page.locator("main").inner_text()
    page.go_back()
    row.locator("summary").click()
    with page.expect_navigation():
        row.get_by_text("Always").click()
    seen["confirmation"] = page.get_by_role("status").inner_text()
    page.goto(base + "queries")
    page.get_by_role("button", name="Deny for all clients: games.example.com").first.click()
    page.wait_for_selector("[role=status]")
    return seen


def check_queries_layout(browser, base, cookies):
    context = new_context(browser, timezone_id="Asia/Tokyo")
    context.add_cookies(cookies)
    page, faults = context.new_page(), []
    follow(page, base, faults)
    page.on("dialog", lambda dialog: (faults.append("a name was run as a script"), dialog.dismiss()))
    page.goto(base + "queries", wait_until="load")
    page.evaluate(AXE_SCRIPT)
    time = page.locator("time").first
    if int(time.inner_text()[-8:-6]) != (int(time.get_attribute("datetime")[11:13]) + 9) % 24:
        faults.append("the time is not local")
    for scheme, size in [("light", "wide"), ("dark", "narrow")]:
        width, height = SIZES[size]
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size({"width": width, "height": height})
        for fault in page.evaluate(CHECK, ALL):
            faults.append(f"{size}: {fault['id']}: {[node['html'][:200] for node in fault['nodes']]}")
        if page.evaluate("document.documentElement.scrollWidth") > width:
            faults.append(f"{size}: wider than the screen")
        if pictures := os.environ.get("PICTURES"):
            page.screenshot(path=f"{pictures}/queries-{size}.png", full_page=True)
    return faults


def hide_network_changes():
    """Denies netlink sockets to this process and its children.

    Chromium aborts its requests with ERR_NETWORK_CHANGED when the host gains or loses an address, and other tests start
    containers at the same time. It has no option against that.
    """
    allow, fail_with, equals = 0x7FFF0000, 0x00050000, 4  # From seccomp.h.
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
    call = seccomp.seccomp_syscall_resolve_name(b"socket")
    is_netlink = struct.pack("IIQQ", 0, equals, socket.AF_NETLINK, 0)
    assert seccomp.seccomp_rule_add_array(rules, fail_with | errno.EAFNOSUPPORT, call, 1, is_netlink) == 0
    assert seccomp.seccomp_load(rules) == 0


@contextmanager
def chromium(*arguments):
    hide_network_changes()
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=os.environ["CHROMIUM"], args=["--no-sandbox", *arguments])
        yield browser
        browser.close()


def run(*commands):
    """Runs the command that the first argument names, and prints its result."""
    with chromium() as browser:
        command = {command.__name__: command for command in commands}[sys.argv[1]]
        print(json.dumps(command(browser, *sys.argv[2:])), flush=True)


if __name__ == "__main__":
    run(look, look_logged_in, allow, edit_records, plain, live, gone, walk, queries)
