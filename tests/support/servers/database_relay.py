"""A TCP relay on loopback whose connections can go silent, as behind a failed proxy."""

import asyncio
from contextlib import suppress

from sqlalchemy import make_url


class DatabaseRelay:
    """Forwards to PostgreSQL's Unix socket. A silent connection stays open at both ends."""

    def __init__(self, url: str) -> None:
        self._direct = make_url(url)
        self._writers: list[asyncio.StreamWriter] = []
        self._silent: set[asyncio.StreamWriter] = set()
        self._tasks: list[asyncio.Task] = []
        self._is_down = False

    async def __aenter__(self) -> DatabaseRelay:
        self._listener = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        port = self._listener.sockets[0].getsockname()[1]
        relayed = self._direct.set(host="127.0.0.1", port=port, query={})
        self.url = relayed.render_as_string(hide_password=False)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._listener.close()
        for writer in self._writers:
            writer.close()
        # A connection that was just accepted gets its task in one of the loop's next turns.
        for _ in range(3):
            await asyncio.sleep(0)
        await asyncio.gather(*self._tasks)

    def silence(self, *, new_connections: bool) -> None:
        """Drop all data of the open connections, and optionally of later ones."""
        self._silent.update(self._writers)
        self._is_down = new_connections

    async def _serve(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        self._tasks.append(asyncio.current_task())
        socket = f"{self._direct.query['host']}/.s.PGSQL.5432"
        answers, server = await asyncio.open_unix_connection(socket)
        self._writers += [client, server]
        if not self._listener.is_serving():
            # The relay was closed while this connection was being made.
            client.close()
            server.close()
        if self._is_down:
            self._silent |= {client, server}
        await asyncio.gather(self._copy(requests, server), self._copy(answers, client))

    async def _copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while data := await source.read(65_536):
                if target not in self._silent:
                    target.write(data)
        if target not in self._silent:
            target.close()
