"""`rackstream ngram`: serves a small language model, configured by RACKSTREAM_NGRAM_…

1. Read the settings, bind the port, train on the corpus.
2. Serve until SIGTERM or SIGINT.

Exit status: 0 stopped by a signal, 2 invalid settings.
"""

import signal
import sys

import structlog
import uvicorn

from rackstream.base.clock import SystemClock
from rackstream.base.settings import NgramSettings
from rackstream.kit.service.command import exit_status, load_settings, service_parser
from rackstream.kit.service.web import request_log
from rackstream.kit.service.web.server import listen
from rackstream.sell.ngram.app import Service
from rackstream.sell.ngram.corpus import CORPUS, load_corpus
from rackstream.sell.ngram.model import NgramModel
from rackstream.sell.ngram.responses import MODEL

_log = structlog.get_logger("rackstream.ngram")


def main() -> int:
    parser = service_parser("ngram", NgramSettings)
    parser.parse_args()
    settings = load_settings(parser, NgramSettings)
    request_log.configure("info")
    return exit_status(lambda: _serve(settings))


def _serve(settings: NgramSettings) -> int:
    request_log.configure(settings.log_level, model=MODEL)
    listening = listen(settings.host, settings.port)
    model = NgramModel(load_corpus(settings.corpus or CORPUS))
    service = Service(
        model,
        SystemClock(),
        tokens_per_second=settings.tokens_per_second,
        context_tokens=settings.context_tokens,
        seed=settings.seed,
    )
    server = uvicorn.Server(
        uvicorn.Config(
            service.app(),
            log_config=None,
            access_log=False,
            server_header=False,
            # Far longer than a gateway keeps an idle connection, even on a busy machine.
            timeout_keep_alive=120,
            timeout_graceful_shutdown=5,
        )
    )
    host, port = listening.getsockname()[:2]
    # uvicorn raises the signal again after it has stopped. Ignore it, to log the end and exit with
    # 0.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    _log.info("listening", host=host, port=port, learned_tokens=model.learned)
    server.run(sockets=[listening])
    _log.info("stopped")
    return 0


if __name__ == "__main__":
    sys.exit(main())
