// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements the controllers' port for change sets. @module */

import { ANONYMOUS, type Principal } from "../../access/permissions/principal.ts";
import { CodedError } from "../../lib/base/errors.ts";
import {
  type Actor,
  type ChangePort,
  SERVER_IDENTITY,
} from "../../controllers/shared/change_port.ts";
import { Code, errorCodeOfStatus } from "../../lib/rpc/grpc/status.ts";
import { changeMessageOf } from "../../resources/templates/change_messages.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { principalOfStored } from "../api/run_as.ts";
import type { Requester } from "../view/preview/trial.ts";
import type { ChangeSets } from "./change_sets.ts";

const SERVER: Principal = { ...ANONYMOUS, identity: SERVER_IDENTITY, role: "Operator" };

/** Creates the port. */
export function createChangePort(authorizer: Authorizer, changeSets: ChangeSets): ChangePort {
  const requesterOf = ({ account, purpose, ...rest }: Actor): Requester => {
    if (account === "server") return { caller: authorizer.callerFor(SERVER, purpose), ...rest };
    const principal = principalOfStored(authorizer, account);
    if (principal) return { caller: authorizer.callerFor(principal, purpose), ...rest };
    throw new CodedError("permissionDenied", `The account "${account?.name}" no longer exists`);
  };
  return {
    roleOf(account, cluster) {
      const principal = principalOfStored(authorizer, account);
      return principal && authorizer.permissionsOn(principal, cluster).role;
    },
    plan: async (changes, actor) => await changeSets.plan(changes, requesterOf(actor)),
    apply: async (changes, actor, reviewed) =>
      await changeSets.apply(changes, requesterOf(actor), reviewed),
    async write(resource, actor) {
      const change = changeMessageOf({ verb: "update", resource });
      const { plan, failure } = await changeSets.apply([change], requesterOf(actor));
      const problem = plan?.preview?.problems[0] ?? failure;
      if (problem === undefined) return;
      const stored = plan?.preview?.versions[0]?.version;
      const isStale = resource.metadata.version > 0 && stored &&
        stored !== resource.metadata.version;
      const isConflict = isStale || problem.code === Code.Aborted;
      throw new CodedError(isConflict ? "conflict" : errorCodeOfStatus(problem.code), problem.text);
    },
    audit(actor, action) {
      const { caller } = requesterOf(actor);
      authorizer.audit(caller, authorizer.principalOf(caller), action);
    },
  };
}
