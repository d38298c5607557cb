// SPDX-License-Identifier: AGPL-3.0-or-later

/** Waits for the server's own comparison of the connected machines, before the unlock. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterImportStatus } from "../../../resources/cluster/handover.ts";
import { ClusterKubernetesNodes, KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import type { Adoption } from "./resources.ts";
import { type AdoptingServer, waitUntil } from "./server.ts";

/** After a repeated command has corrected a patch, the status is outdated for a moment. */
const CHANGES_LAST_MS = 10_000;

function refusal(name: string, problem: string, remedy: string): CodedError {
  return new CodedError(
    "failedPrecondition",
    oneLine(`Cluster "${name}" stays locked: ${problem}; ${remedy}`),
  );
}

/** Waits until the server has compared every machine, and throws if an unlock would change one. */
export async function verifyImport(
  server: AdoptingServer,
  { name, machines }: { name: string; machines: readonly { id: string; name: string }[] },
  remedy: string,
): Promise<void> {
  let changedSinceMs: number | undefined;
  await waitUntil(server, async (state) => {
    const status = (await findResource(state, ClusterImportStatus, name))?.spec;
    const unchecked = machines.find(({ id }) => !status?.machines.includes(id));
    const changes = status?.changes.join("; ") ?? "";
    changedSinceMs = changes === "" ? undefined : changedSinceMs ?? Date.now();
    if (changedSinceMs === undefined || Date.now() - changedSinceMs < CHANGES_LAST_MS) {
      return status?.blockers[0] ??
        (changes || unchecked && `the server has not checked ${unchecked.name} yet`);
    }
    throw refusal(name, changes, remedy);
  });
}

/** Checks that an unlock changes nothing, and that every Kubernetes Node has a machine. */
export async function verifyOnServer(server: AdoptingServer, adoption: Adoption): Promise<void> {
  const { name, machines } = adoption;
  const accept = sh`batuta ctl cluster unlock ${name} --accept-changes`;
  await verifyImport(server, adoption, `check the config patches, or run "${accept}"`);
  // Without cluster discovery, only Kubernetes knows all workers.
  await waitUntil(server, async (state) => {
    const own = (await findResource(state, ClusterKubernetesNodes, name))?.spec.nodes ?? [];
    const all = (await findResource(state, KubernetesStatus, name))?.spec.nodes ?? [];
    if (own.length < machines.length || all.length === 0) {
      return "the server has not read the Kubernetes Nodes yet";
    }
    const others = all.map(({ nodename }) => nodename).filter((node) => !own.includes(node));
    if (others.length === 0) return undefined;
    const unlock = sh`batuta ctl cluster unlock ${name}`;
    throw refusal(
      name,
      `it has further Kubernetes Nodes: ${others.join(", ")}`,
      `add them to --nodes, or run "${unlock}" to leave them unmanaged`,
    );
  });
}
