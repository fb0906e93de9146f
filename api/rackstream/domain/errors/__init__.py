"""The exceptions that several packages share. Other exceptions are defined in their own package.

Each error has a stable `code` for programs, the offending `value` and, if there is one, the
violated `limit`. The message states all of them. Services map the direct subclasses of
`RackstreamError` to HTTP status codes.
"""

from rackstream.domain.errors.base import *
from rackstream.domain.errors.configuration import *
from rackstream.domain.errors.failed import *
from rackstream.domain.errors.invalid import *
from rackstream.domain.errors.refused import *
from rackstream.domain.errors.unavailable import *
