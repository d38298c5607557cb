// SPDX-License-Identifier: AGPL-3.0-or-later

/** Listens for machines, in plain text or with the certificate of each join URL. @module */

import type { StateView } from "../../lib/cosi/typed.ts";
import type { RpcServer } from "../../lib/rpc/server.ts";
import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { acceptTls } from "../../lib/rpc/stream/tls_listener.ts";
import { builtInJoinHostsOf, joinCertificateOf } from "../config/api_url.ts";
import { formerJoinPorts } from "../config/former_urls.ts";
import { findJoinCa, issueJoinCertificate } from "../seed/join_ca.ts";
import { reportHandshakes } from "../join/handshakes.ts";
import type { JoinRefusals } from "../join/refusals.ts";
import { acmeFilesOf } from "./acme.ts";
import { listenConfigured } from "./api_port.ts";
import { closeRpc, type Context, inBackground } from "./context.ts";
import { isPlaintextNeeded } from "../join/plaintext.ts";

/** Listens on the join port, whose number it returns, and on the ports of former join URLs. */
export async function listenForMachines(
  context: Context,
  state: StateView,
  server: RpcServer,
  refusals: JoinRefusals,
): Promise<number> {
  const { config, cleanup } = context;
  const { bindAddress, tls } = config.siderolink;
  const [ca, hosts] = [findJoinCa(state), builtInJoinHostsOf(config)];
  const own = ca && hosts.length > 0 ? await issueJoinCertificate(ca, hosts) : undefined;
  const listen = (port: number, source: ReturnType<typeof joinCertificateOf>): StreamListener => {
    const at = { hostname: bindAddress.host, port };
    if (source === "none") return listenTcp(at);
    const onHandshake = reportHandshakes({ ...context, refusals, isBuiltIn: source === "builtIn" });
    const accepting = { onHandshake, allowsPlaintext: () => isPlaintextNeeded(state, config) };
    if (source !== "builtIn") {
      const files = source === "acme" ? acmeFilesOf(config) : tls;
      return listenConfigured(context, { ...at, ...accepting }, files);
    }
    if (own === undefined) throw new TypeError("the state was seeded without a join CA");
    const pair = { cert: own.crt, key: own.key };
    return acceptTls(listenTcp(at), () => pair, accepting);
  };
  // A proxy in front of the port may have another scheme than the port itself.
  const source = tls.certificate === undefined ? joinCertificateOf(config) : "configured";
  const listener = listen(bindAddress.port, source);
  inBackground(context, server.serve(listener));
  cleanup.defer(() => closeRpc(server, listener));
  for (const url of formerJoinPorts(config)) {
    const former = listen(url.port, joinCertificateOf(config, url));
    inBackground(context, server.serve(former));
    cleanup.defer(() => former.close());
  }
  return listener.port;
}
