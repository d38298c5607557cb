// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses a TCP port for a program that binds it later. @module */

/**
 * Returns a free loopback port. It is left in TIME_WAIT, so for a minute Linux does not assign it to
 * another socket, while a listener with `SO_REUSEADDR` can still bind it by number.
 */
export async function reservePort(): Promise<number> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { hostname, port } = listener.addr;
  using _client = await Deno.connect({ hostname, port });
  // The side that closes first enters TIME_WAIT.
  (await listener.accept()).close();
  return port;
}
