"""Each notice leads to a page, has a deadline that is still ahead, and advises a command that
works for its reader."""

from tests.e2e.advice.story import is_order

_NEEDS_A_FILE = ("assignment-due", "gpus-due")


def check_advice(story):
    findings = story.findings
    now = story.now
    read_commands = set()
    for name in story.accounts:
        for notice in story.platform.notices(story.address(name)):
            kind = notice.kind
            about = f"{name}: {notice.text}"
            findings.check_text(f"notice {kind}", notice.text)
            page = story.get(notice.path.partition("#")[0])
            findings.check(page.is_success, f"advice: page of {kind}", notice.path)
            is_ahead = not notice.deadline or notice.deadline > now
            findings.check(is_ahead, f"advice: deadline of {kind}", about)
            if notice.command in read_commands or kind in _NEEDS_A_FILE:
                continue
            if not is_order(notice.command):
                read_commands.add(notice.command)
            if (refusal := story.refusal(name, notice.command)) is not None:
                detail = f"{about} `{notice.command}`: {refusal[-350:]}"
                findings.check(False, f"advice: {kind}", detail)
