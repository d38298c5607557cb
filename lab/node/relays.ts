// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Connects real nodes with the API server, which runs on the host. Its traffic enters and leaves at
 * the address of a control plane, so the firewalls and routes of both nodes apply.
 *
 * @module
 */

import { formatHostPort } from "../../lib/lang/host_port.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { discoveredApiServers, endpointOf } from "../network/api_routes.ts";
import { fileItem, type HostItem, WRITE_FILE } from "./host.ts";
import { addressItem } from "./network.ts";
import { kubePrismPort } from "./settings.ts";

/** Relays a connection to any upstream that accepts one. The addresses of a name keep their order. */
const BALANCE = `set -f
for server in $(shuf /etc/api-servers); do
  socat -u /dev/null "TCP:$server,connect-timeout=1" && exec socat - "TCP:$server,nodelay"
done`;

/** Answers the CONNECT request with which the API server reaches a kubelet or a pod. */
const CONNECT = `read -r method target version || exit 0
while read -r header && [ \${#header} -gt 1 ]; do :; done
printf 'HTTP/1.1 200 OK\\r\\n\\r\\n'
exec socat - "TCP:$target,nodelay,connect-timeout=30"`;

/** etcd and trustd are emulated, but a firewall must be able to close their ports. */
const CONTROL_PLANE_PORTS = [2379, 2380, 50_001];

/** A listener that runs under this command takes its connections with it. */
const WITH_CONNECTIONS = ["unshare", "--pid", "--kill-child"];

const LISTEN = "fork,reuseaddr,nodelay,backlog=64";

/** The Unix socket to which a node relays its port of the Talos API. */
export function apidSocketOf({ core }: Boot, sockets: string): string {
  return `${sockets}-${core.hardware.address}.apid`;
}

/** KubePrism's upstreams, one in a line. */
export function upstreamsOf(boot: Boot, servers: readonly string[]): string {
  const { machines, server, port, isBalanced } = endpointOf(boot);
  const named = [...machines, ...server === undefined ? [] : [server]];
  const own = { host: "127.0.0.1", port: boot.config?.facts.apiServerPort ?? 6443 };
  return [
    ...isBalanced ? servers : [named.map((host) => formatHostPort({ host, port })).join(" ")],
    ...[...isControlPlane(boot) ? [own] : [], ...discoveredApiServers(boot)].map(formatHostPort),
  ].join("\n");
}

/**
 * KubePrism, the cluster's endpoint in the tunnel, the Talos API, and on a control plane the API server's port.
 *
 * @param sockets The common start of the paths of the control plane's sockets.
 * @param servers The addresses and ports at which the API is served.
 */
export function relayItems(boot: Boot, sockets: string, servers: readonly string[]): HostItem[] {
  const documents = boot.config?.documents ?? [];
  const items = [
    // Without an undo, the file is replaced in one step.
    {
      controller: "k8s.KubePrismController",
      apply: WRITE_FILE,
      args: ["/etc/api-servers", upstreamsOf(boot, servers)],
    },
    fileItem("/etc/balance", BALANCE),
  ];
  const relay = (program: string, from: string, to: string, prefix: string[] = []): void =>
    void items.push({ program, command: [...prefix, "socat", from, to] });
  const [port, api] = [kubePrismPort(documents), `UNIX:${sockets}-api`];
  // As on Talos, open connections outlive this listener.
  if (port !== undefined) {
    const listener = `TCP-LISTEN:${port},bind=127.0.0.1,${LISTEN}`;
    relay("kubeprism", listener, "EXEC:sh /etc/balance,nofork");
  }
  const endpoint = endpointOf(boot);
  if (endpoint.server !== undefined && boot.reachesServerBalancer) {
    items.push(addressItem(`${endpoint.server}/128`, "lo"));
    relay("endpoint", `TCP6-LISTEN:${endpoint.port},ipv6only,${LISTEN}`, api, WITH_CONNECTIONS);
  }
  for (const port of isControlPlane(boot) ? CONTROL_PLANE_PORTS : []) {
    relay(`port-${port}`, `TCP-LISTEN:${port},${LISTEN}`, "/dev/null");
  }
  const { address } = boot.core.hardware;
  relay("apid", `TCP-LISTEN:50000,${LISTEN}`, `UNIX:${apidSocketOf(boot, sockets)}`);
  const own = servers.find((server) => server.startsWith(`${address}:`));
  if (own === undefined) return items;
  relay("api", `TCP-LISTEN:${own.split(":")[1]},${LISTEN}`, api, WITH_CONNECTIONS);
  items.push(fileItem("/etc/connect", CONNECT));
  const listener =
    `UNIX-LISTEN:${sockets}-${address}.out,unlink-early,unlink-close=0,fork,backlog=64`;
  relay("egress", listener, "EXEC:sh /etc/connect,nofork");
  return items;
}
