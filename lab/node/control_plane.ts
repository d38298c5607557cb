// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the real control plane needs for real nodes, besides its usual settings. @module */

import { type Child, startChild } from "../../lib/base/child.ts";
import { POD_SECURITY } from "../../talos/config/generate/input.ts";
import { POD_SUBNET } from "./settings.ts";

/** Relays a connection to the first control plane that accepts one. */
const EGRESS = `for socket in "$1"-*.out; do
  socat -u /dev/null "UNIX:$socket" 2>/dev/null && exec socat - "UNIX:$socket"
done`;

/** Writes the files that the returned flags and the relays name. */
export async function flagsForNodes(
  directory: string,
  sockets: string,
): Promise<Record<"kube-apiserver" | "kube-controller-manager", string[]>> {
  const transport = { uds: { udsName: `${sockets}-egress` } };
  const files = {
    egress: {
      apiVersion: "apiserver.k8s.io/v1beta1",
      kind: "EgressSelectorConfiguration",
      egressSelections: [{
        name: "cluster",
        connection: { proxyProtocol: "HTTPConnect", transport },
      }],
    },
    admission: {
      apiVersion: "apiserver.config.k8s.io/v1",
      kind: "AdmissionConfiguration",
      plugins: [{ name: "PodSecurity", configuration: POD_SECURITY }],
    },
  };
  for (const [name, value] of Object.entries(files)) {
    await Deno.writeTextFile(`${directory}/${name}.json`, JSON.stringify(value));
  }
  await Deno.writeTextFile(`${directory}/egress.sh`, EGRESS);
  return {
    "kube-apiserver": [
      `--egress-selector-config-file=${directory}/egress.json`,
      `--admission-control-config-file=${directory}/admission.json`,
      "--enable-admission-plugins=NodeRestriction",
      "--enable-bootstrap-token-auth",
      "--kubelet-preferred-address-types=InternalIP",
    ],
    "kube-controller-manager": [
      "--allocate-node-cidrs",
      `--cluster-cidr=${POD_SUBNET}`,
      `--cluster-signing-cert-file=${directory}/issuer.crt`,
      `--cluster-signing-key-file=${directory}/issuer.key`,
    ],
  };
}

/** Relays the nodes' Unix socket to the API server's port, and its own calls to a control plane. */
export function startRelays(directory: string, sockets: string, port: number): Child[] {
  const options = "unlink-early,unlink-close=0,fork,backlog=64";
  const relay = (listener: string, to: string): Child =>
    startChild("socat", [`UNIX-LISTEN:${sockets}-${listener},${options}`, to], {});
  return [
    relay("api,mode=666", `TCP:127.0.0.1:${port},nodelay`),
    relay("egress", `EXEC:sh ${directory}/egress.sh ${sockets},nofork`),
  ];
}
