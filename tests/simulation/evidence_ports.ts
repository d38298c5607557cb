// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes API of a simulated cluster, as far as the health gate reads it. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { EvidencePorts } from "../../controllers/safety/evidence/evidence.ts";
import type { ServiceProxyCalls } from "../../adapters/kubernetes/service_proxy.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { bundleToJson, generateBundle } from "../../talos/config/secrets/bundle.ts";
import type { Components } from "./components.ts";
import { NOTHING_TO_DRAIN } from "../../controllers/rollout/disruption/testing.ts";

const UNREACHABLE = new CodedError("unavailable", "No API server answers");

let secrets: Promise<Uint8Array> | undefined;

/** The address of a machine's API server. */
export function endpointOf(machineId: string): string {
  return `[${machineId}]:6443`;
}

/** The data of a ClusterSecret. It takes long to generate, so all clusters share it. */
export function clusterSecrets(): Promise<Uint8Array> {
  return secrets ??= generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() })
    .then((bundle) => new TextEncoder().encode(bundleToJson(bundle)));
}

/** Fake drain calls for nodes without pods. */
export const EMPTY_NODES = {
  ...NOTHING_TO_DRAIN,
  deleteNode: () => Promise.resolve(true),
};

/** Answers from the components of the machines, while one of the called API servers is ready. */
export function kubernetesEvidence(
  machines: () => readonly { readonly id: string; readonly components: Components | undefined }[],
): EvidencePorts["kubernetes"] & ServiceProxyCalls {
  const answers = ({ endpoints }: KubernetesTarget): boolean =>
    machines().some(({ id, components }) =>
      components?.servesApi && endpoints.includes(endpointOf(id))
    );
  return {
    getFromService: () => Promise.reject(UNREACHABLE),
    list: () => Promise.resolve([]),
    health: (target) => {
      const isReady = answers(target);
      return Promise.resolve({ isReady, reason: isReady ? "" : "connection refused" });
    },
    readNodeEvidence: (target, { node }) => {
      const components = machines().find(({ id }) => id === node)?.components;
      return components !== undefined && answers(target)
        ? Promise.resolve(components.readNodeEvidence())
        : Promise.reject(UNREACHABLE);
    },
  };
}
