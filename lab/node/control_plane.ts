// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the real control plane needs for real nodes, besides its usual settings. @module */

import { type Child, startChild } from "../../base/child.ts";
import { POD_SECURITY } from "../../talos/config/generate/input.ts";
import { POD_SUBNET } from "./settings.ts";

/** Writes the files that the returned flags name. */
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

/** Relays the nodes' Unix socket to the API server's port. */
export function relayToApiServer(sockets: string, port: number): Child {
  return startChild("socat", [
    `UNIX-LISTEN:${sockets}-api,unlink-early,unlink-close=0,mode=666,fork,backlog=64`,
    `TCP:127.0.0.1:${port},nodelay`,
  ], {});
}
