"""The records of investors who get in: their applications, and the gas that is paid for them."""
