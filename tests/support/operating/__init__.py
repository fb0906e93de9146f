"""An operator's machine on a second EVM, behind a proxy that behaves like a hosted provider."""
