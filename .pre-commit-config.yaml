# The quick part of `make check`, with the tools that `make setup` has installed from the lock files.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: .venv/bin/ruff check --fix --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: .venv/bin/ruff format --force-exclude
        language: system
        types: [python]
      - id: forge-fmt
        name: forge fmt
        entry: .toolchain/bin/forge fmt --check
        language: system
        files: ^(contracts|tests)/.*\.sol$
