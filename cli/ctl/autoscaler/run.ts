// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl autoscaler`: serves the Cluster Autoscaler, which cannot sign API requests, using the caller's credentials. @module */

import { silentLogger } from "../../../lib/base/log.ts";
import { classifyHost } from "../../../lib/lang/config/address.ts";
import { formatHostPort, parseHostPort } from "../../../lib/lang/host_port.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { createRpcServer } from "../../../lib/rpc/server.ts";
import { listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { listenTls } from "../../../lib/rpc/stream/tls_listener.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { applyChanges } from "../plan/change_set.ts";
import { untilInterrupted } from "../signal.ts";
import { cloudProviderService } from "./cloud_provider.ts";
import { NodeGroups } from "./node_groups.ts";

interface AutoscalerOptions extends ConnectOptions {
  readonly listen: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsClientCa?: string;
}

/** Serves until it is interrupted. */
export async function runAutoscaler(word: string, options: AutoscalerOptions): Promise<void> {
  const { listen, tlsCert: certFile, tlsKey: keyFile, tlsClientCa: caFile } = options;
  const at = parseHostPort(listen.trim());
  if (!at?.host) throw usageError(`--listen must be host:port: got "${listen}"`);
  const tls = certFile && keyFile && caFile ? { certFile, keyFile, caFile } : undefined;
  if (
    tls === undefined && (certFile || keyFile || caFile || classifyHost(at.host) !== "loopback")
  ) {
    throw usageError(
      "without mutual TLS on the autoscaler's --listen address, anyone who can reach this port can remove nodes: pass all of --tls-cert, --tls-key and " +
        "--tls-client-ca, or none and listen on loopback",
    );
  }
  await withState(options, async (state, channel) => {
    const groups = new NodeGroups(
      state,
      await getCluster(state, word),
      (operation) => applyChanges(channel, operation),
    );
    const names = (await groups.list()).map(({ id }) => id).join(", ") ||
      `no machine set yet (add the annotation ${AUTOSCALER_PREFIX}max)`;
    const address = { hostname: at.host, port: at.port };
    const listener = tls
      ? listenTls({ ...address, ...tls, requestClientCert: "require", alpn: ["h2"] })
      : listenTcp(address);
    const server = createRpcServer({ services: [cloudProviderService(groups)], log: silentLogger });
    console.log(`listening on ${formatHostPort({ ...at, port: listener.port })} for ${names}`);
    await untilInterrupted(async (signal) => {
      signal.addEventListener("abort", () => listener.close());
      await server.serve(listener);
      await server.drain(5_000);
      server.close();
    });
  });
}
