// SPDX-License-Identifier: AGPL-3.0-or-later

/** The option `--cluster` of `user create` and `set-role`: a role on some clusters only. @module */

import {
  accessReader,
  describeOtherAccess,
  MEMBER_ROLES,
  withMember,
} from "../../../access/policy/members.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, findResources } from "../../../lib/cosi/typed.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import { type Change, Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { IdentityStatus } from "../../../resources/auth/accounts.ts";
import { identityOf } from "../../../resources/auth/names.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import { withState } from "../connect.ts";
import { applyChange, planChanges, refusalOf } from "../plan/change_set.ts";
import { creationOf, reviewAndApply } from "../plan/review.ts";
import { readList } from "../usage.ts";
import { readRole, type RoleOptions } from "./shared.ts";
import { acceptsRules, type InheritOptions } from "./named_rules.ts";

interface Membership {
  readonly name: string;
  readonly clusters: readonly string[];
  readonly role: Role;
}

function readMembership(name: string, options: RoleOptions, roles: readonly Role[]): Membership {
  const [role, clusters] = [readRole(options.role), [...new Set(readList(options.cluster))]];
  if (clusters.length === 0) throw usageError("--cluster must name a cluster");
  if (roles.includes(role)) return { name, clusters, role };
  throw usageError(`with --cluster, --role must be one of ${roles.join(", ")}: got "${role}"`);
}

/** The change fails if somebody else has changed the policy meanwhile. */
async function policyChange(state: State, { name, clusters, role }: Membership): Promise<Change> {
  // The membership of a deleted cluster can still be removed.
  if (role !== "None") { for (const cluster of clusters) await getCluster(state, cluster); }
  const stored = await findResource(state, AccessPolicy, ACCESS_POLICY_ID);
  let spec = stored?.spec;
  for (const cluster of clusters) spec = withMember(spec, { name, cluster, role });
  const content = { spec: spec ?? {} };
  if (stored === undefined) return creationOf(AccessPolicy, ACCESS_POLICY_ID, content);
  const draft = draftOf(AccessPolicy, stored.metadata, content);
  return { ...applyChange(draft), operation: Operation.UPDATE };
}

function applyPolicy(channel: Channel, change: Change, options: RoleOptions): Promise<boolean> {
  return reviewAndApply(channel, [change], { question: "Change the access policy?" }, options);
}

/** Warns of access beyond the membership: on its clusters, and for a new user on all others. */
async function warnOfOtherAccess(
  state: State,
  { name, clusters, role }: Membership,
  others: readonly string[] = [],
): Promise<void> {
  const identity = identityOf(name);
  const policy = (await findResource(state, AccessPolicy, ACCESS_POLICY_ID))?.spec;
  const account = await findResource(state, IdentityStatus, identity);
  for (const cluster of new Set([...clusters, ...others])) {
    const access = accessReader(policy, cluster)({
      identity,
      labels: account?.metadata.labels ?? {},
    });
    const given = clusters.includes(cluster) ? role : "None";
    const texts = [
      ...given === "None" && access.member
        ? [`is already a member with the role ${access.member}`]
        : [],
      ...describeOtherAccess(access, account?.spec.role ?? "None", given),
    ];
    if (texts.length > 0) console.error(`Note: on ${cluster}, "${name}" ${texts.join(", and ")}`);
  }
}

/** Creates a user with the role None, who is a member of the clusters. */
export async function createMember(
  email: string,
  options: RoleOptions & InheritOptions,
): Promise<void> {
  const membership = readMembership(email, options, MEMBER_ROLES);
  const { clusters, role } = membership;
  const inheritAccess = await acceptsRules(email, options);
  await withState(options, async (state, channel) => {
    const change = await policyChange(state, membership);
    const refusal = refusalOf(await planChanges(channel, [change]));
    if (refusal !== undefined) throw refusal;
    const retry = ctl("user", "set-role", email, "--role", role, "--cluster", clusters.join());
    const failure = (error: unknown, text: string) =>
      new CodedError(codeOf(error) ?? "internal", `${text}; run "${retry}"`);
    await createClient(ManagementService, channel).createUser({
      email,
      role: "None",
      inheritAccess,
    })
      .catch((error) => {
        throw codeOf(error) === "alreadyExists" ? failure(error, formatError(error)) : error;
      });
    await applyPolicy(channel, change, options).catch((error) => {
      throw failure(error, `The user was created, but has no access: ${formatError(error)}`);
    });
    writeOutput(`user "${email}" created with the role ${role} on ${clusters.join(", ")}\n`);
    const all = (await findResources(state, Cluster)).map(({ metadata }) => metadata.id);
    await warnOfOtherAccess(state, membership, all);
  });
}

/** Adds, changes or, with the role None, removes an account's membership of the clusters. */
export async function setMemberRole(name: string, options: RoleOptions): Promise<void> {
  const membership = readMembership(name, options, ["None", ...MEMBER_ROLES]);
  const { clusters, role } = membership;
  await withState(options, async (state, channel) => {
    const change = await policyChange(state, membership);
    if (role !== "None" && !await findResource(state, IdentityStatus, identityOf(name))) {
      throw new CodedError("notFound", `There is no account "${name}"; create it first`);
    }
    const isEmpty = role === "None" && change.operation === Operation.CREATE;
    if (isEmpty) console.log("Nothing to change");
    else if (await applyPolicy(channel, change, options)) {
      const access = role === "None" ? "is no member of" : `has the role ${role} on`;
      writeOutput(`"${name}" ${access} ${clusters.join(", ")}\n`);
    }
    await warnOfOtherAccess(state, membership);
  });
}
