// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Maintains the JoinTokenStatus of each join token.
 *
 * The ID of a token is the secret, so the engine, which logs keys and errors, gets only fingerprints
 * and error codes. A status is updated at once when its token changes, and at most once a second
 * when its machines change.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { Reconciler, Watch } from "../../lib/cosi/engine/reconciler.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { longLoops } from "../../lib/cosi/state/slices.ts";
import {
  type Content,
  peekResource,
  putResource,
  removeResource,
  selectionOf,
} from "../../lib/cosi/typed.ts";
import { JoinTokenStatusSpec_State as TokenState } from "../../proto/gen/omni/specs_pb.ts";
import {
  ANNOTATION_DEPENDENTS,
  ANNOTATION_USES,
  LABEL_JOIN_TOKEN,
  LABEL_WAS_DEFAULT,
} from "../../resources/labels.ts";
import {
  DefaultJoinToken,
  IssuedJoinToken,
  JoinToken,
  JoinTokenStatus,
  JoinTokenUse,
} from "../../resources/link/join_token.ts";
import { expiryMs, limitsOf, tokenFingerprint } from "../../resources/link/join_token_terms.ts";
import { createTokenDependents, DEPENDENCE_TYPES, type TokenMachines } from "./token_dependents.ts";
import { defaultToken } from "./tokens.ts";

/** The maximum number of machines listed in a status. An annotation has the total count. */
const WARNINGS = 500;

/** The queue key that indexes the changed machines, and its shortest interval. */
const [MACHINES, MACHINES_MS] = ["machines", 1_000];

export interface TokenStatusesOptions {
  readonly state: StateCore;
  /** Updates the other resources that contain the default token. Idempotent. */
  readonly onDefault: (token: string) => Promise<void>;
  readonly clock: Clock;
}

/** Keeps the statuses up to date. */
export function tokenStatusReconciler(options: TokenStatusesOptions): Reconciler {
  const { state } = options;
  const dependents = createTokenDependents(state);
  const tokens = new Map<string, string>();
  const keyOf = (token: string): string => {
    const key = tokenFingerprint(token);
    tokens.set(key, token);
    return key;
  };
  const changed = new Set<string>();
  let isIndexQueued = false;
  const onMachine: Watch[1] = ({ id }) => {
    changed.add(id);
    if (isIndexQueued) return [];
    isIndexQueued = true;
    return [MACHINES];
  };
  let shownDefault = defaultToken(state);
  return {
    name: "join.TokenStatuses",
    watches: [
      [JoinToken, ({ id }) => [keyOf(id)]],
      [DefaultJoinToken, () => [keyOf(shownDefault), keyOf(shownDefault = defaultToken(state))]],
      ...DEPENDENCE_TYPES.map((type): Watch => [type, onMachine]),
    ],
    keys: () => {
      for (const id of dependents.machines()) changed.add(id);
      return [
        MACHINES,
        ...state.snapshot(JoinTokenStatus).map(({ metadata }) => keyOf(metadata.id)),
      ];
    },
    reconcile: async (key, _signal, enqueue) => {
      if (key === MACHINES) {
        isIndexQueued = changed.size > 0;
        const concerned = new Set<string>();
        for (const [step, id] of [...changed].entries()) {
          changed.delete(id);
          for (const token of dependents.update(id)) concerned.add(token);
          await longLoops.step(step);
        }
        for (const token of concerned) enqueue(keyOf(token));
        return isIndexQueued ? MACHINES_MS : undefined;
      }
      const id = tokens.get(key);
      if (!id) return;
      const expiresInMs = await updateStatus(id, dependents.of(id), options).catch((error) => {
        const code = codeOf(error) ?? "internal";
        throw new CodedError(code, `Cannot update the status of a join token: ${code}`);
      });
      if (!peekResource(state, JoinToken, id) && !peekResource(state, JoinTokenStatus, id)) {
        tokens.delete(key);
      }
      return expiresInMs;
    },
  };
}

/** Returns the time until the token expires, in ms, if it will. */
async function updateStatus(
  id: string,
  machines: Readonly<TokenMachines>,
  { state, clock, onDefault }: TokenStatusesOptions,
): Promise<number | undefined> {
  const token = peekResource(state, JoinToken, id);
  if (token?.metadata.phase !== "running") {
    await removeResource(state, JoinTokenStatus, id);
    if (token !== undefined) await removeResource(state, JoinToken, id, token.metadata.owner);
    return undefined;
  }
  const [nowMs, endMs] = [clock.nowMs(), expiryMs(token.spec)];
  await putResource(state, JoinTokenStatus, { id, ...statusOf(state, token, machines, nowMs) });
  if (id === defaultToken(state)) {
    await onDefault(id);
    await putResource(state, IssuedJoinToken, {
      id,
      labels: { [LABEL_WAS_DEFAULT]: "" },
      spec: {},
    });
  } else if (peekResource(state, IssuedJoinToken, id) === undefined) {
    await putResource(state, IssuedJoinToken, { id, spec: {} });
  }
  // A timer does not notice when the clock is set, so it is renewed every minute.
  return nowMs < endMs && endMs < Infinity ? Math.min(endMs - nowMs, 60_000) : undefined;
}

function statusOf(
  state: StateCore,
  { metadata, spec }: Resource<typeof JoinToken>,
  { count, dependents }: Readonly<TokenMachines>,
  nowMs: number,
): Content<typeof JoinTokenStatus> {
  const annotations: Record<string, string> = {
    ...metadata.annotations,
    [ANNOTATION_DEPENDENTS]: String(dependents.size),
  };
  if (limitsOf(metadata).maxUses !== undefined) {
    const uses = selectionOf({ [LABEL_JOIN_TOKEN]: tokenFingerprint(metadata.id) });
    annotations[ANNOTATION_USES] = String(state.snapshot(JoinTokenUse, uses).length);
  }
  const { name, revoked, expirationTime } = spec;
  const byTime = expiryMs(spec) <= nowMs ? TokenState.EXPIRED : TokenState.ACTIVE;
  return {
    labels: metadata.labels,
    annotations,
    spec: {
      name,
      state: revoked ? TokenState.REVOKED : byTime,
      isDefault: metadata.id === defaultToken(state),
      useCount: BigInt(count),
      ...(expirationTime === undefined ? {} : { expirationTime }),
      warnings: dependents.entries().take(WARNINGS).map(([machine, message]) => ({
        machine,
        message,
      })).toArray(),
    },
  };
}
