// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Allocates loopback ports for servers that bind them later, or again after a restart.
 *
 * A port that is free now could be given to a parallel test meanwhile. So each test file has its own
 * block of ports, and locks it by listening on the first one.
 *
 * @module
 */

// Above the well-known ports and below the ephemeral range, where other tests briefly use thousands
// of ports.
const FIRST_PORT = 10_000;
const BLOCKS = 177;
const BLOCK_SIZE = 128;

const hostname = "127.0.0.1";

// Locked on import, because the resource sanitizer reports a listener that a test leaves open.
const block = lockBlock();
let allocated = 0;

function canBind(bind: () => unknown): boolean {
  try {
    bind();
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) return false;
    throw error;
  }
}

function lockBlock(): number {
  for (let attempt = 0; attempt < BLOCKS; attempt++) {
    const port = FIRST_PORT + (Deno.pid + attempt) % BLOCKS * BLOCK_SIZE;
    if (canBind(() => Deno.listen({ hostname, port }))) return port;
  }
  throw new Error(
    `All ${BLOCKS} port blocks from ${FIRST_PORT} are in use; run fewer tests at once`,
  );
}

function allocate(listen: (port: number) => { close(): void }): number {
  for (let attempt = 1; attempt < BLOCK_SIZE; attempt++) {
    const port = block + 1 + allocated++ % (BLOCK_SIZE - 1);
    if (canBind(() => listen(port).close())) return port;
  }
  throw new Error(`All ${BLOCK_SIZE} ports from ${block} are in use; stop the test's servers`);
}

/** A free TCP port that no parallel test gets. */
export function freeTcpPort(): number {
  return allocate((port) => Deno.listen({ hostname, port }));
}

/** A free UDP port that no parallel test gets. */
export function freeUdpPort(): number {
  return allocate((port) => Deno.listenDatagram({ transport: "udp", hostname, port }));
}
