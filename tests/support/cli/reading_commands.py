"""The commands that only read, for a platform with one financed cluster and one lease."""

from tests.support.cli.command_tree import verbs

ARGUMENTS = {
    "cluster_id": "1",
    "lease_id": "1",
    "owner": "{holder}",
    "wallet": "{holder}",
    "to": "{buyer}",
    "shares": "1",
    "month": "{month}",
    "rate": "1",
}

# These need another service, an input file, or something that few platforms have.
LEFT_OUT = (
    *("dev ", "investor apply", "payment trace", "reporter verify", "power bill"),
    *("model view", "legal-order view", "dispute view"),
)


def all_reading_commands():
    """Each command with its arguments. The caller fills in `holder`, `buyer` and `month`."""
    for name, verb in verbs():
        if name.startswith(LEFT_OUT) or not hasattr(verb, "needs") or verb.needs.signer:
            continue
        words = [name]
        for parameter in verb.own:
            if parameter.param_type_name == "argument":
                words.append(ARGUMENTS.get(parameter.name, ""))
            elif parameter.required:
                flag = parameter.opts[0]
                words += [flag, ARGUMENTS[flag.removeprefix("--")]]
        yield " ".join(words)
