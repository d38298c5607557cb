// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Issues a join token for each machine that boots from the network. A token admits only its own
 * UUID, and the tokens of machines that have not joined are limited, because the caller is not
 * authenticated.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../../lib/base/clock.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import { secureRandom } from "../../../link/addresses.ts";
import {
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_MAX_USES,
  LABEL_NETBOOT_MACHINE,
} from "../../../resources/labels.ts";
import { IssuedJoinToken, JoinToken, JoinTokenUse } from "../../../resources/link/join_token.ts";
import { expiryMs, tokenFingerprint } from "../../../resources/link/join_token_terms.ts";
import { Link } from "../../../resources/link/link.ts";
import { encodeToken } from "../../seed/tokens.ts";

export interface BootTokenOptions {
  readonly state: StateCore;
  readonly clock: Pick<Clock, "nowMs">;
  readonly lifetimeMs: number;
  readonly maxPending: number;
}

/**
 * Returns a machine's token, which is stored before it is returned. Each boot renews it.
 *
 * @throws CodedError `permissionDenied` if the token is revoked; `resourceExhausted` at the limit.
 */
export type IssueBootToken = (machineId: string) => Promise<string>;

/** Creates the issuer. */
export function createBootTokens(options: BootTokenOptions): IssueBootToken {
  // The machine of each token that may be unused, by token.
  const pending = new Map(
    listResources(options.state, JoinToken).flatMap(({ metadata: { id, labels } }) => {
      const machineId = labels[LABEL_NETBOOT_MACHINE];
      return machineId === undefined ? [] : [[id, machineId] as const];
    }),
  );
  const oneAtATime = limitConcurrency(1);
  return (machineId) => oneAtATime(() => issue(options, pending, machineId));
}

async function issue(options: BootTokenOptions, pending: Map<string, string>, machineId: string) {
  const { state, clock, lifetimeMs, maxPending } = options;
  const labels = { [LABEL_NETBOOT_MACHINE]: machineId };
  const expirationTime = timestampFromMs(clock.nowMs() + lifetimeMs);
  const known = listResources(state, JoinToken, labels)
    .find(({ metadata }) => metadata.phase === "running");
  if (known?.spec.revoked) {
    throw new CodedError(
      "permissionDenied",
      `The join token netboot-${machineId} is revoked: unrevoke or delete it to boot this machine`,
    );
  }
  if (known !== undefined) {
    // Repeated requests cause no further writes.
    if (expiryMs(known.spec) - clock.nowMs() < lifetimeMs / 2) {
      await replaceResource(state, JoinToken, known, { spec: { ...known.spec, expirationTime } });
    }
    return known.metadata.id;
  }
  await sweep(options, pending);
  // Requests for made-up UUIDs must not keep a registered machine from booting.
  if (pending.size >= maxPending && peekResource(state, Link, machineId) === undefined) {
    throw new CodedError(
      "resourceExhausted",
      `${maxPending} machines have a join token and have not joined: ` +
        "wait, or raise netboot.maximumPendingTokens",
    );
  }
  const id = encodeToken(secureRandom(32));
  await putResource(state, JoinToken, {
    id,
    labels,
    annotations: { [ANNOTATION_MAX_USES]: "1", [ANNOTATION_FOR_MACHINES]: machineId },
    spec: { name: `netboot-${machineId}`, expirationTime },
  });
  pending.set(id, machineId);
  return id;
}

/** Forgets the tokens of machines that have joined, and deletes the expired ones of the others. */
async function sweep({ state, clock }: BootTokenOptions, pending: Map<string, string>) {
  for (const [id, machineId] of pending) {
    const token = peekResource(state, JoinToken, id);
    const isOpen = token !== undefined && !token.spec.revoked &&
      peekResource(state, Link, machineId) === undefined;
    if (isOpen && clock.nowMs() < expiryMs(token.spec)) continue;
    if (isOpen) {
      await removeResource(state, JoinToken, id);
      await removeResource(state, IssuedJoinToken, id);
      await removeResource(state, JoinTokenUse, `${tokenFingerprint(id)}/${machineId}`);
    }
    pending.delete(id);
  }
}
