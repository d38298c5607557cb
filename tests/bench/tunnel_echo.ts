// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An echo server behind the tunnel of a checkout, for `tunnel_bench.ts`.
 *
 * Usage: `tunnel_echo.ts CHECKOUT MODE PRIVATE-KEY UDP-PORT PEER-KEY PEER-ADDRESS PORT`
 *
 * @module
 */

import { silentLogger } from "../../lib/base/log.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { echo } from "../../link/testing.ts";
import type * as Tunnel from "../../link/tunnel/tunnel.ts";

const [checkout, mode, privateKey = "", udpPort, publicKey = "", allowedIp = "", port] = Deno.args;
const { startTunnel }: typeof Tunnel = await import(`${checkout}/link/tunnel/tunnel.ts`);
const tunnel = await startTunnel({
  privateKey,
  port: Number(udpPort),
  address: SERVER_ADDRESS,
  mode: mode as Tunnel.TunnelMode,
  log: silentLogger,
});
await tunnel.peers.put("m", { publicKey, allowedIp });
const listener = await tunnel.net.listen(Number(port));
console.log("ready");
for await (const { stream } of listener) {
  await echo(stream);
  stream.close();
}
