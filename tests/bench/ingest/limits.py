"""What one core of this machine does without a reporter: operations per CPU second.

Run as a module, it is a web server that only reads requests.
"""

import asyncio
import os
import subprocess
import sys
import time

import aiohttp
import numpy as np
import psycopg
from btclib_secp256k1 import recovery

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.hash_arrays import keccak256_array
from rackstream.domain.signing.hashing import keccak256
from tests.bench.ingest.usage import cpu_seconds
from tests.support.servers.ports import standing_ports

PACKED_BYTES, JSON_BYTES = 582, 1_600
"""Of a batch with eight samples."""


def recoveries(count: int = 10_000) -> float:
    digest = keccak256(b"")
    signature, parity = recovery.sign(digest, digest)
    started = time.process_time()
    for _ in range(count):
        recovery.recover(digest, signature, parity)
    return count / (time.process_time() - started)


def hashes(count: int = 500_000) -> float:
    """Inner nodes of a Merkle tree."""
    pairs = np.zeros(count, "V64")
    keccak256_array(pairs[:1_000])
    started = time.process_time()
    keccak256_array(pairs)
    return count / (time.process_time() - started)


def copied_rows(postgres: EmbeddedPostgres, count: int = 50_000) -> float:
    """Binary COPY into a table with one index; the server's CPU time."""
    with psycopg.connect(postgres.url("limits").replace("+psycopg", "")) as connection:
        connection.execute("create table copied (id bytea primary key, packed bytea)")
        started = cpu_seconds(postgres.pid)
        with connection.cursor().copy("copy copied from stdin (format binary)") as copy:
            for _ in range(count):
                copy.write_row((os.urandom(32), os.urandom(PACKED_BYTES)))
        connection.commit()
        return count / (cpu_seconds(postgres.pid) - started)


async def posts(count: int = 3_000) -> float:
    """POST of one batch on kept connections; the server's CPU time."""
    (port,) = standing_ports(1)
    server = subprocess.Popen([sys.executable, "-m", __name__, str(port)])  # noqa: ASYNC220
    try:
        async with aiohttp.ClientSession(f"http://127.0.0.1:{port}") as http:

            async def post(times: int) -> None:
                for _ in range(times):
                    async with http.post("/", data=bytes(JSON_BYTES)) as answer:
                        await answer.read()

            while server.poll() is None:
                try:
                    await post(1)
                    break
                except aiohttp.ClientError:
                    await asyncio.sleep(0.1)
            started = cpu_seconds(server.pid)
            await asyncio.gather(*(post(count // 10) for _ in range(10)))
            return count / (cpu_seconds(server.pid) - started)
    finally:
        server.kill()
        server.wait()


if __name__ == "__main__":
    import uvicorn
    from fastapi import FastAPI, Request, Response

    app = FastAPI()

    @app.post("/")
    async def take(request: Request) -> Response:
        await request.body()
        return Response()

    uvicorn.run(app, host="127.0.0.1", port=int(sys.argv[1]), log_level="error")
