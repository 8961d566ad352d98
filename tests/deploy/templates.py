"""Checks a template of deploy/templates by the rules of its platform.

    templates.py unraid|portainer|truenas|casaos|home-assistant

Prints the container that the platform would run, as JSON. The platforms ignore
unknown keys; here they are errors, so that a misspelled one is found.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import yaml

TEMPLATES = Path(__file__).resolve().parents[2] / "deploy/templates"
PATH, URL, VARIABLE, TEXT = r"/\S*", r"https://\S+", r"[A-Z_]+", r".+"


def check(value, rule, place="template"):
    """Fails unless the value fits: a type, a pattern, a list of one rule, or a map with exactly these keys."""
    if isinstance(rule, dict):
        assert value.keys() == rule.keys(), f"{place}: unknown or missing: {value.keys() ^ rule.keys()}"
        for key in rule:
            check(value[key], rule[key], f"{place}.{key}")
    elif isinstance(rule, list):
        check(value, list, place)
        for item in value:
            check(item, rule[0], place)
    elif isinstance(rule, str):
        assert isinstance(value, str) and re.fullmatch(rule, value), f"{place}: {value!r} is not {rule}"
    else:
        assert type(value) is rule, f"{place}: {value!r} is no {rule.__name__}"


def mount(source, target, read_only):
    """A bind mount or a named volume, as `docker run --volume` takes it."""
    return f"{source}:{target}:{'ro' if read_only else 'rw'}"


def port_in(url):
    """The port of a link with [PORT:N]."""
    return int(re.search(r"\[PORT:(\d+)\]", url)[1])


def unraid():
    """Version 2 of the XML that Unraid's Docker tab writes."""
    root = ElementTree.parse(TEMPLATES / "unraid.xml").getroot()
    check({root.tag: root.attrib}, {"Container": {"version": "2"}})
    app = {child.tag: child.text for child in root if child.tag != "Config"}
    check(app, {
        "Name": r"[a-zA-Z0-9][\w.-]+", "Repository": TEXT, "Network": "host|bridge", "Shell": "sh",
        "Privileged": "false", "Support": URL, "Project": URL, "Overview": TEXT, "Category": r"\w+:\w*",
        "WebUI": r"http://\[IP\]:\[PORT:\d+\]/", "ExtraParams": TEXT, "PostArgs": TEXT,
    })
    environment, mounts = {}, []
    for config in root.iter("Config"):
        is_path, value = config.get("Type") == "Path", config.text or ""
        check(config.attrib, {
            "Name": TEXT, "Target": PATH if is_path else VARIABLE, "Default": re.escape(value),
            "Mode": "ro|rw" if is_path else "", "Description": TEXT, "Type": "Path|Variable",
            "Display": "(always|advanced)(-hide)?", "Required": "true|false", "Mask": "true|false",
        })
        if is_path:
            mounts.append(mount(value, config.get("Target"), config.get("Mode") == "ro"))
        else:
            environment[config.get("Target")] = value
    return {
        "image": app["Repository"], "command": shlex.split(app["PostArgs"]),
        "options": [f"--network={app['Network']}", *shlex.split(app["ExtraParams"])],
        "environment": environment, "mounts": mounts, "console": port_in(app["WebUI"]),
    }


def portainer():
    """Version 3 of Portainer's app templates."""
    file = json.loads((TEMPLATES / "portainer.json").read_text())
    check(file, {"version": "3", "templates": [{
        "id": int, "type": int, "title": TEXT, "name": TEXT, "description": TEXT, "note": TEXT,
        "categories": [TEXT], "platform": "linux", "administrator_only": bool, "image": TEXT, "command": TEXT,
        "network": TEXT, "restart_policy": "no|always|on-failure|unless-stopped",
        "env": [{"name": VARIABLE, "label": TEXT, "description": TEXT, "default": str}],
        "volumes": [{"container": PATH, "bind": PATH, "readonly": bool}],
    }]})
    [app] = file["templates"]
    assert app["type"] == 1, "a container has type 1"
    return {
        "image": app["image"], "command": shlex.split(app["command"]), "options": [f"--network={app['network']}"],
        "environment": {variable["name"]: variable["default"] for variable in app["env"]},
        "mounts": [mount(volume["bind"], volume["container"], volume["readonly"]) for volume in app["volumes"]],
        "console": int(re.search(r"port (\d+)", app["note"])[1]),
    }


def compose(services, console, volumes=None):
    """The only service of a compose file, which docker-compose has to accept."""
    text = json.dumps({"services": services, "volumes": volumes or {}})
    # Without our PYTHONPATH: docker-compose 1 has its own modules.
    bare = {"PATH": os.environ["PATH"]}
    subprocess.run(["docker-compose", "-f", "-", "config", "--quiet"], input=text, text=True, env=bare, check=True)
    [app] = services.values()
    options = [f"--network={app['network_mode']}", f"--read-only={app['read_only']}"]
    for key in "cap_drop", "cap_add", "security_opt":
        options += [f"--{key.replace('_', '-')}={value}" for value in app[key]]
    options.append(f"--log-driver={app['logging']['driver']}")
    options += [f"--log-opt={name}={value}" for name, value in app["logging"]["options"].items()]
    return {
        "image": app["image"], "command": app["command"], "options": options, "environment": app["environment"],
        "mounts": [mount(volume["source"], volume["target"], volume["read_only"]) for volume in app["volumes"]],
        "console": console,
    }


def truenas():
    """A compose file with the portals and notes of TrueNAS."""
    file = yaml.safe_load((TEMPLATES / "truenas.yml").read_text())
    portal = {"name": TEXT, "scheme": "https?", "host": TEXT, "port": int, "path": PATH}
    check(file, {"services": dict, "volumes": dict, "x-portals": [portal], "x-notes": str})
    return compose(file["services"], file["x-portals"][0]["port"], file["volumes"])


def casaos():
    """A compose file with x-casaos for the app and for its service."""
    file = yaml.safe_load((TEMPLATES / "casaos.yml").read_text())
    english = {"en_us": TEXT}
    check(file, {"name": "[a-z0-9][a-z0-9_-]*", "services": dict, "x-casaos": {
        "main": TEXT, "architectures": ["amd64|arm|arm64"], "author": TEXT, "developer": TEXT, "category": TEXT,
        "title": english, "tagline": english, "description": english, "tips": {"before_install": english},
        "index": PATH, "port_map": r"\d+",
    }})
    app = file["services"][file["x-casaos"]["main"]]
    used = {"envs": list(app["environment"]), "volumes": [volume["target"] for volume in app["volumes"]]}
    check(app["x-casaos"], dict.fromkeys(used, [{"container": TEXT, "description": english}]))
    described = {key: [item["container"] for item in items] for key, items in app["x-casaos"].items()}
    assert described == used, f"{described} is described, {used} is used"
    return compose(file["services"], int(file["x-casaos"]["port_map"]))


def home_assistant():
    """A local add-on, which the Supervisor builds from its Dockerfile."""
    app = yaml.safe_load((TEMPLATES / "home-assistant/config.yaml").read_text())
    check(app, {
        "name": TEXT, "slug": r"[\w.-]+", "version": r"[\d.]+", "description": TEXT, "url": URL,
        "arch": ["aarch64|amd64"], "startup": "initialize|system|services|application|once", "init": bool,
        "webui": r"http://\[HOST\]:\[PORT:\d+\]/", "host_network": bool,
        "map": [{"type": "addon_config", "read_only": bool, "path": PATH}],
    })
    name = f"local_{app['slug']}"
    return {
        "image": name, "command": [], "environment": {},
        "options": [f"--init={app['init']}", f"--network={'host' if app['host_network'] else 'bridge'}"],
        "mounts": [mount(f"/addon_configs/{name}", item["path"], item["read_only"]) for item in app["map"]],
        "console": port_in(app["webui"]),
    }


PLATFORMS = {"unraid": unraid, "portainer": portainer, "truenas": truenas, "casaos": casaos, "home-assistant": home_assistant}
json.dump(PLATFORMS[sys.argv[1]](), sys.stdout)
