"""Lets tests that run as root run something as an ordinary user."""

import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

IS_ROOT = os.geteuid() == 0
NOBODY = 65_534
AS_USER = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if IS_ROOT else {}

PYTHONS = (
    sys.executable,
    os.path.realpath(sys.executable),
    f"/usr/bin/python{sysconfig.get_python_version()}",
)


def find_python():
    """Return this version's interpreter outside root's home, or None."""
    return next((python for python in PYTHONS if _succeeds(python, "-c", "")), None)


def _succeeds(*command):
    try:
        return subprocess.run(command, cwd="/", **AS_USER).returncode == 0
    except OSError:
        return False


def link_or_copy(source, target):
    try:
        os.link(os.path.realpath(source), target)
    except OSError:
        shutil.copy2(source, target)


def readable(folder, copy):
    """Return `folder` if the user can read it. Otherwise copy it to `copy`."""
    if _succeeds("test", "-r", folder):
        return folder
    return shutil.copytree(folder, copy, copy_function=link_or_copy)


def hand_over(folder: Path):
    """Give a folder and its content to the user, and let the user reach it."""
    subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", folder], check=True)
    for parent in folder.parents:
        if not parent.stat().st_mode & 0o001:
            parent.chmod(parent.stat().st_mode | 0o011)


def not_the_users(folder: Path):
    """List what the user does not own in a folder."""
    found = ["find", folder, "-ignore_readdir_race", "!", "-uid", str(NOBODY)]
    return subprocess.run(found, capture_output=True, text=True).stdout.splitlines()
