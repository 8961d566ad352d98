"""Makes the calls of Home Assistant's AdGuard Home integration, with the library that it uses.

home_assistant.py URL PASSWORD

Each line of input is a JSON list of a call's name and its arguments. Each line of output is an object
with the `result` or the `error`.
"""

import asyncio
import json
import sys
from datetime import timedelta

from adguardhome import AdGuardHome, AdGuardHomeError


async def poll(client):
    """Reads what the integration's switches, sensors and update entity show."""
    status, filtering, parental, query_log, safe_browsing, safe_search, stats, lists, update = await asyncio.gather(
        client.status(),
        client.filtering.config(),
        client.parental.enabled(),
        client.querylog.config(),
        client.safebrowsing.enabled(),
        client.safesearch.config(),
        client.stats.get(),
        client.filtering.blocklists.list(),
        client.update.get(),
    )
    return {
        "supported": status.supported,
        "dhcp": status.dhcp_available,
        "updates": not update.disabled,
        "protection": status.protection_enabled,
        "resumes_in_s": (status.protection_resumes_in or timedelta()).total_seconds(),
        "filtering": filtering.enabled,
        "parental": parental,
        "query_log": query_log.enabled,
        "safe_browsing": safe_browsing,
        "safe_search": safe_search.enabled,
        "queries": stats.dns_queries,
        "blocked": stats.blocked_filtering,
        "safe_searches": stats.enforced_safesearch,
        "mean_s": stats.avg_processing_time.total_seconds(),
        "lists": [{"id": item.id, "url": item.url, "enabled": item.enabled, "rules": item.rules_count} for item in lists],
    }


async def main(url, password):
    async with AdGuardHome(url, username="homeassistant", password=password, request_timeout=60) as client:
        lists = client.filtering.blocklists
        calls = {
            "poll": lambda: poll(client),
            "protection": lambda on: client.enable_protection() if on else client.disable_protection(),
            "pause_protection": lambda seconds: client.disable_protection(timedelta(seconds=seconds)),
            "switch": lambda area, on: getattr(getattr(client, area), "enable" if on else "disable")(),
            "add_url": lambda name, url: lists.add(url, name=name),
            "remove_url": lists.remove,
            "enable_url": lists.enable,
            "disable_url": lists.disable,
            "refresh": lists.refresh,
        }
        while line := await asyncio.to_thread(sys.stdin.readline):
            name, *arguments = json.loads(line)
            try:
                reply = {"result": await calls[name](*arguments)}
            except AdGuardHomeError as error:
                reply = {"error": f"{type(error).__name__}: {error}"}
            print(json.dumps(reply), flush=True)


asyncio.run(main(*sys.argv[1:]))
