// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Revokes the WireGuard key of a machine, or resets its node token.
 *
 * Both are annotations on the Link, so a concurrent admission fails with a version conflict.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { sh } from "../../lib/base/shell.ts";
import type { Reconciler, Watch } from "../../lib/cosi/engine/reconciler.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { ANNOTATION_NODE_TOKEN_RESET, ANNOTATION_REVOKED_KEY } from "../../resources/labels.ts";
import { hasRevokedKey, Link } from "../../resources/link/link.ts";
import { MachineReadmission, MachineRevocation } from "../../resources/link/admission.ts";

/** Whether an operator has revoked this UUID. */
export function isRevoked(state: StateCore, machineId: string): boolean {
  return peekResource(state, MachineRevocation, machineId)?.metadata.phase === "running";
}

/** Marks the keys of revoked machines, which removes their WireGuard peers. */
export function revocationReconciler(state: StateCore, log: Logger): Reconciler {
  const reconcile = async (id: string): Promise<void> => {
    const link = peekResource(state, Link, id);
    if (link === undefined || hasRevokedKey(link) || !isRevoked(state, id)) return;
    await replaceResource(state, Link, link, {
      annotations: {
        ...link.metadata.annotations,
        [ANNOTATION_REVOKED_KEY]: link.spec.nodePublicKey,
      },
      spec: { ...link.spec, connected: false },
    });
    log.info("revoked the WireGuard key of a machine", { machine: id });
  };
  const keysOf: Watch[1] = ({ id }) => isRevoked(state, id) ? [id] : [];
  // Watch Links too, because a first join may have been in progress during the revocation.
  return {
    name: "join.Revocations",
    watches: [[MachineRevocation, keysOf], [Link, keysOf]],
    reconcile,
  };
}

/**
 * Invalidates the node token of a disconnected machine and readmits it. Its next boot gets a new
 * token.
 */
export async function resetNodeToken(state: StateCore, id: string): Promise<void> {
  const link = peekResource(state, Link, id);
  const doing = `Cannot reset the node token of machine "${id}"`;
  if (link === undefined) {
    throw new CodedError("notFound", `${doing}: it has not joined this server`);
  }
  if (isRevoked(state, id)) {
    throw new CodedError(
      "failedPrecondition",
      `${doing}: it is revoked; "${sh`batuta ctl machine readmit ${id}`}" admits it with a new node token`,
    );
  }
  if (link.spec.connected) {
    throw new CodedError(
      "failedPrecondition",
      `${doing}: it is connected; shut it down first, or disconnect it with "${sh`batuta ctl machine revoke ${id}`}"`,
    );
  }
  const annotations = { ...link.metadata.annotations, [ANNOTATION_NODE_TOKEN_RESET]: "" };
  await replaceResource(state, Link, link, { annotations, spec: link.spec });
  // An existing readmission would expire sooner.
  await removeResource(state, MachineReadmission, id);
  await putResource(state, MachineReadmission, { id, spec: {} });
}
