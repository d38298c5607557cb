// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves the plan of a revision, which Admins and the planners of a source may ask for. @module */

import { buildCommit } from "../../../adapters/git/memory_commit.ts";
import type { SyncRequests } from "../../../controllers/fleet/git_sources/sync_requests.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { createKeyedLock } from "../../../lib/base/keyed_lock.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { PlanGitRevisionRequest } from "../../../proto/gen/batuta/git_source_pb.ts";
import { identityOf, nameOf } from "../../../resources/auth/names.ts";
import { GitSource, isRefName } from "../../../resources/git_sources/git_source.ts";
import { managerNameOf } from "../../../resources/git_sources/managed.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { getNamed } from "../../changes/named.ts";

interface Options {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly requests: SyncRequests;
}

/** Returns whether the caller is an Admin. A refusal does not tell whether the source exists. */
function admit({ state, authorizer }: Options, name: string, call: CallContext): boolean {
  const principal = authorizer.principalOf(call);
  if (authorizer.permissionsOn(principal).role === "Admin") return true;
  const { identity, bearer } = principal;
  const isPlanner = peekResource(state, GitSource, name)?.spec.planners
    .some((planner) => identityOf(planner) === identity);
  if (isPlanner && !bearer?.clusters.length) return false;
  const cause = isPlanner
    ? "the plan covers all its clusters, so the token must not be limited to some"
    : `"${nameOf(identity)}" is no Admin, and is not one of its planners; an Admin adds one with ` +
      '"batuta ctl source create --replace --planner"';
  const reason = `Cannot plan git source ${JSON.stringify(name.slice(0, 64))}: ${cause}`;
  const refusal = { full_method_name: call.path, reason };
  authorizer.audit(call, principal, { type: "refusal", details: { refusal } });
  throw new CodedError("permissionDenied", reason);
}

/**
 * A fingerprint is a hash of stored content, which would let a planner try passwords offline. And a
 * template can name the ID of a patch that is not from git.
 */
function withoutStoredContent(plan: ChangePlan, name: string): ChangePlan {
  const resources = plan.resources.map((each) =>
    each.outcome === "updated" && each.manager !== managerNameOf(name)
      ? { ...each, diff: "" }
      : each
  );
  return { ...plan, resources, fingerprint: "" };
}

/** Creates the handler. A source has one such plan at a time, because each holds a commit in memory. */
export function createRevisionPlanner(options: Options) {
  const inTurn = createKeyedLock();
  return ({ name, ref: given, files }: PlanGitRevisionRequest, call: CallContext) => {
    const [isAdmin, ref] = [admit(options, name, call), given.trim()];
    if (!isRefName(ref) || ref !== "" && files.length > 0) {
      const rule = "give either files, or a ref that is a branch, a tag or a commit ID";
      throw new CodedError("invalidArgument", `Cannot plan the git source: ${rule}`);
    }
    return inTurn(name, async () => {
      const { dryRun } = options.requests;
      if (dryRun === undefined) throw new CodedError("unavailable", "The server is still starting");
      const { metadata, spec } = getNamed(options.state, GitSource, name);
      const commit = files.length > 0
        ? buildCommit(files.map(({ path, content }) => [path, content]))
        : undefined;
      const { status, plan, order, isFetched } = await dryRun({
        source: { metadata, spec: { ...spec, ref: ref || spec.ref } },
        ...{ secrets: [], confirmations: [], commit },
        hidesSecrets: !isAdmin,
        signal: call.signal,
      });
      return {
        commit: isFetched && !commit ? status.commit : "",
        plan: isAdmin ? plan : withoutStoredContent(plan, name),
        order,
      };
    });
  };
}
