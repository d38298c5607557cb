// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The port through which controllers write the resources of users. A write passes the
 * authorization, validation, risk check, audit log and history of a client's change set.
 *
 * @module
 */

import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StoredAccount } from "../../proto/gen/batuta/account_pb.ts";
import type { ApplyChangesReply, ChangePlan } from "../../proto/gen/batuta/change_set_pb.ts";
import type { PastChange } from "../../proto/gen/batuta/history_pb.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import type { Role } from "../../resources/auth/roles.ts";
import type { WipeConsent } from "../../resources/cluster/wipe_consent.ts";

/** Resources in one plan or sync; `apply` writes more without a plan. @limit Files and git */
export const MAX_CHANGES = 10_000;

/** The author of the writes of the account "server". No user has it, because it is no email address. */
export const SERVER_IDENTITY = "server";

/** On whose behalf a controller acts. */
export interface Actor {
  /**
   * The `runAs` of the reconciled resource. "server" is an Operator of all clusters, and only for
   * a write to the very resource that asks for that write, or to a patch of the cluster that does.
   */
  readonly account: StoredAccount | undefined | "server";
  /** Names the work in the audit log. */
  readonly purpose: string;
  readonly signal: AbortSignal;
  /** Runs right before each write, and throws to prevent it. */
  readonly precondition?: () => void;
  /** The plan is for a caller who may only plan, and must not depend on where it puts a secret. */
  readonly hidesSecrets?: boolean;
}

/** Reads the change history. */
export interface HistoryPort {
  /** Newest first, with the changes that are not saved yet. Empty if auditing is disabled. */
  list(): readonly PastChange[];
}

/** Every method with an actor throws `permissionDenied` if the account no longer exists. */
export interface ChangePort {
  /** The current role on a cluster or on the server; `undefined` if the account is gone. */
  roleOf(account: StoredAccount | undefined, cluster?: string): Role | undefined;
  plan(changes: readonly Change[], actor: Actor): Promise<ChangePlan>;
  /** Refusals and failures are in the reply. Without `reviewed`, a wipe has no consent. */
  apply(
    changes: readonly Change[],
    actor: Actor,
    reviewed?: { readonly fingerprint: string; readonly consent?: WipeConsent },
  ): Promise<ApplyChangesReply>;
  /**
   * Applies one resource; a draft with a version replaces only that version.
   *
   * @throws CodedError `conflict` for another version, `permissionDenied`, `invalidArgument` for a
   * violated rule, and `failedPrecondition` for a risk without an acknowledgement.
   */
  write(draft: ResourceDraft, actor: Actor): Promise<void>;
  /** Records a call to a cluster in the audit log. */
  audit(
    actor: Actor,
    action: { type: "management_access"; cluster: string; details: Record<string, unknown> },
  ): void;
}
