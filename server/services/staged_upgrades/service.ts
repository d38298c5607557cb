// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC service for staged upgrades. It writes resources and waits for their controller. Unlike
 * the state service, it also serves accounts that have roles only on single clusters.
 *
 * @module
 */

import { refuseLimitedBearer } from "../../../access/permissions/bearer_limits.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, type ErrorCode } from "../../../lib/base/errors.ts";
import { createKeyedLock } from "../../../lib/base/keyed_lock.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { compareNames } from "../../../lib/base/words.ts";
import { newPlan } from "../../../controllers/fleet/staged_upgrades/selection.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  createResource,
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import {
  type CreateStagedUpgradeRequest,
  StagedCluster_State as State,
  StagedUpgradeCommandSpec_Verb as Verb,
  StagedUpgradeService,
  type StagedUpgradeSpec,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import {
  configOf,
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { hasEnded, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { phaseWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { type CallContext, implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { createContentChecks } from "../../api/content_checks.ts";
import { changesOf, untilFound } from "../../api/following.ts";

export interface StagedUpgradeServiceOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly policy: AccessPolicy;
  readonly clock: Pick<Clock, "nowMs">;
}

type Request = StagedUpgradeServiceOptions & { readonly call: CallContext };

const GENERATED_NAME = /^upgrade-(\d{1,15})$/;
const KEPT_ENDED = 50;

/** Creates the service. Writes are serialized, because a staged upgrade holds only one command. */
export function createStagedUpgradeService(options: StagedUpgradeServiceOptions): Service {
  const lock = createKeyedLock();
  const command = (verb: Verb) => (given: { name: string; cluster?: string }, call: CallContext) =>
    lock("", () => sendCommand({ ...options, call }, given.name, verb, given.cluster?.trim()));
  const list = ({ name }: { name: string }, call: CallContext) => ({
    upgrades: name === "" ? listReadable({ ...options, call }) : [get({ ...options, call }, name)],
  });
  return implementService(StagedUpgradeService, {
    create: (given, call) => lock("", () => start({ ...options, call }, given)),
    list,
    async *watch(given, call) {
      options.authorizer.endOnPermissionChange(call);
      for await (const _ of changesOf(options.state, StagedUpgrade, call.signal)) {
        yield list(given, call);
      }
    },
    pause: command(Verb.PAUSE),
    resume: command(Verb.RESUME),
    abort: command(Verb.ABORT),
    skip: command(Verb.SKIP),
  });
}

function permissionsOf({ authorizer, call }: Request) {
  const principal = authorizer.principalOf(call);
  const may = (role: Role, cluster?: string): boolean =>
    satisfies(authorizer.permissionsOn(principal, cluster).role, role);
  return { principal, may, runAs: { name: principal.identity, userId: principal.userId } };
}

function listReadable(request: Request) {
  const { may } = permissionsOf(request);
  return listResources(request.state, StagedUpgrade).filter(({ spec: { clusters } }) =>
    may("Reader") || clusters.length > 0 && clusters.every(({ name }) => may("Reader", name))
  ).map(({ metadata, spec }) => ({ name: metadata.id, spec }))
    .sort((a, b) => b.spec.createdMs - a.spec.createdMs);
}

function get(request: Request, given: string) {
  const found = listReadable(request).find(({ name }) => name === given.trim().toLowerCase());
  if (found !== undefined) return found;
  const name = JSON.stringify(given.slice(0, 64));
  throw new CodedError(
    "notFound",
    `There is no staged upgrade ${name}; see "batuta ctl fleet list"`,
  );
}

/** Changes the fields of the spec that the server sets. */
function amend(state: StateCore, name: string, fields: { runAs?: object; fingerprint?: string }) {
  return retryOnConflict(async () => {
    const stored = peekResource(state, StagedUpgradeConfig, name);
    if (stored === undefined) return;
    const { $typeName: _, ...spec } = stored.spec;
    await replaceResource(state, StagedUpgradeConfig, stored, { spec: { ...spec, ...fields } });
  });
}

async function start(request: Request, given: CreateStagedUpgradeRequest) {
  const { state, authorizer, policy, clock, call } = request;
  const { principal, may, runAs } = permissionsOf(request);
  // Says that accounts are needed. Otherwise, the selector would seem to match no cluster.
  if (authorizer.mode === "exposed") authorizer.require(principal, "Operator");
  const names = state.snapshot(StagedUpgradeConfig).map(({ metadata }) => metadata.id);
  const numbers = names.map((name) => Number(GENERATED_NAME.exec(name)?.[1] ?? 0));
  const name = given.name.trim().toLowerCase() || `upgrade-${Math.max(0, ...numbers) + 1}`;
  if (names.includes(name)) {
    throw new CodedError("alreadyExists", `Staged upgrade "${name}" exists; choose another name`);
  }
  const config = { ...configOf(given.settings, runAs), fingerprint: given.fingerprint };
  const metadata = newMetadata(StagedUpgradeConfig, name);
  const draft = draftOf(StagedUpgradeConfig, metadata, { spec: { ...config, fingerprint: "" } });
  createContentChecks([StagedUpgradeConfig], state, { decompress: (bytes) => bytes }, true)(
    "create",
    metadata,
    draft,
  );
  const { plan, fingerprint } = newPlan(name, config, { state, may, nowMs: clock.nowMs() });
  if (given.dryRun || plan.waves.length === 0) {
    return { upgrade: { name, spec: plan }, fingerprint };
  }
  refuseLimitedBearer(principal);
  await removeOldest(state);
  const record = policy.record?.("create", metadata, call, draft);
  await createResource(state, StagedUpgradeConfig, name, { spec: config });
  record?.();
  const find = () => peekResource(state, StagedUpgrade, name);
  const { spec } = await untilFound(state, StagedUpgrade, call.signal, find);
  if (spec.clusters.length === 0) {
    await removeResource(state, StagedUpgradeConfig, name);
    throw new CodedError("failedPrecondition", spec.message);
  }
  await amend(state, name, { fingerprint: "" });
  return { upgrade: { name, spec }, fingerprint };
}

/** A staged upgrade that may come from a file stays, because applying the file would restart it. */
async function removeOldest(state: StateCore): Promise<void> {
  const ended = listResources(state, StagedUpgradeConfig).filter(({ metadata }) => {
    const status = peekResource(state, StagedUpgrade, metadata.id)?.spec;
    return GENERATED_NAME.test(metadata.id) && managerOf(metadata) === undefined && status &&
      hasEnded(status);
  }).map(({ metadata }) => metadata.id).sort(compareNames);
  for (const id of ended.slice(0, -KEPT_ENDED)) {
    await removeResource(state, StagedUpgradeConfig, id);
  }
}

function checkCommand(name: string, spec: StagedUpgradeSpec, verb: Verb, cluster: string): void {
  const refusal = (text: string, code: ErrorCode = "failedPrecondition") =>
    new CodedError(code, `Cannot change staged upgrade "${name}": ${text}`);
  if (hasEnded(spec)) throw refusal(`it is ${phaseWordOf(spec)}`);
  if (verb === Verb.RESUME && spec.observedPaused) {
    throw refusal('its spec has "paused: true"; remove that to resume it');
  }
  if (verb !== Verb.SKIP) return;
  const entry = spec.clusters.find(({ name }) => name === cluster);
  if (!entry) {
    throw refusal(`it has no cluster ${JSON.stringify(cluster.slice(0, 64))}`, "notFound");
  }
  if (entry.state === State.UPGRADED && entry.failingSinceMs === 0) {
    throw refusal(`cluster "${cluster}" is already upgraded`);
  }
}

async function sendCommand(request: Request, given: string, verb: Verb, cluster = "") {
  const { state, authorizer, call } = request;
  const [{ name, spec }, { principal, runAs }] = [get(request, given), permissionsOf(request)];
  const planned = spec.clusters.filter(({ wave }) => wave >= 0);
  if (planned.length === 0) authorizer.require(principal, "Operator");
  for (const each of planned) authorizer.require(principal, "Operator", each.name);
  checkCommand(name, spec, verb, cluster);
  if (verb === Verb.RESUME) {
    refuseLimitedBearer(principal);
    await amend(state, name, { runAs });
  }
  const command = { id: crypto.randomUUID(), verb, actor: principal.identity, cluster };
  await putResource(state, StagedUpgradeCommand, { id: name, spec: command });
  authorizer.audit(call, principal, {
    type: "update",
    resourceType: StagedUpgrade.type,
    resourceId: name,
    details: { staged_upgrade: { action: Verb[verb].toLowerCase(), ...cluster && { cluster } } },
  });
  const isDone = () => get(request, name).spec.observedCommand === command.id;
  await untilFound(state, StagedUpgrade, call.signal, isDone);
  await removeResource(state, StagedUpgradeCommand, name);
  return get(request, name);
}
