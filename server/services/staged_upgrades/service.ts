// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC service for staged upgrades. It writes resources and waits for their controller. Unlike
 * the state service, it also serves accounts that have roles only on single clusters.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { refuseLimitedBearer } from "../../../access/permissions/bearer_limits.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, type ErrorCode } from "../../../lib/base/errors.ts";
import { createKeyedLock, type KeyedLock } from "../../../lib/base/keyed_lock.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import type { ChangePort } from "../../../controllers/shared/change_port.ts";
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
  type StagedUpgradeConfigSpec,
  StagedUpgradeService,
  type StagedUpgradeSpec,
  type StagedWritesSpec,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import {
  configOf,
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { nextWaveOf } from "../../../resources/staged_upgrades/control_effects.ts";
import {
  findSoakingWave,
  hasEnded,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { isSkippable } from "../../../resources/staged_upgrades/awaited.ts";
import { StagedWrites } from "../../../resources/staged_upgrades/staged_writes.ts";
import {
  progressOfWrite,
  type StagedWrite,
  writesByCluster,
} from "../../../controllers/fleet/staged_upgrades/writes.ts";
import { phaseWordOf } from "../../../resources/staged_upgrades/summary.ts";
import {
  type CallContext,
  implementStrictService,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { createContentChecks } from "../../api/content_checks.ts";
import { changesOf, untilFound } from "../../api/following.ts";
import { findRepeated, normalChange, prepareChange, settingsOfRevert } from "./staged_change.ts";
import {
  type MaintenancePause,
  MaintenancePauseSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { findPauseProblem } from "../../../resources/maintenance/maintenance_rules.ts";

export interface StagedUpgradeServiceOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly policy: AccessPolicy;
  readonly changes: ChangePort;
  readonly clock: Pick<Clock, "nowMs">;
}

type Request = StagedUpgradeServiceOptions & { readonly call: CallContext };

const GENERATED_NAME = /^(?:upgrade|patch|site|revert)-(\d{1,15})$/;
const KEPT_ENDED = 50;

/** The arguments of a verb. */
interface Command {
  readonly name: string;
  readonly cluster?: string;
  readonly wave?: number;
  readonly pause?: MaintenancePause;
}

/** Creates the service. Writes are serialized, because a staged upgrade holds only one command. */
export function createStagedUpgradeService(options: StagedUpgradeServiceOptions): Service {
  const lock = createKeyedLock();
  const command = (verb: Verb) => (given: Command, call: CallContext) =>
    lock("", () => sendCommand({ ...options, call }, verb, given));
  const list = ({ name }: { name: string }, call: CallContext) => ({
    upgrades: name === "" ? listReadable({ ...options, call }) : [get({ ...options, call }, name)],
  });
  return implementStrictService(StagedUpgradeService, {
    create: (given, call) => start({ ...options, call }, given, lock),
    list,
    async *watch(given, call) {
      options.authorizer.endOnPermissionChange(call);
      for await (const _ of changesOf(options.state, StagedUpgrade, call.signal)) {
        yield list(given, call);
      }
    },
    pause({ name, reason, until }, call) {
      const pause = create(MaintenancePauseSchema, { reason: reason.trim(), until });
      const problem = findPauseProblem(pause, options.clock.nowMs());
      if (problem !== undefined) {
        throw new CodedError("invalidArgument", `Cannot pause the staged upgrade: ${problem}`);
      }
      return lock("", () => sendCommand({ ...options, call }, Verb.PAUSE, { name, pause }));
    },
    resume: command(Verb.RESUME),
    abort: command(Verb.ABORT),
    skip: command(Verb.SKIP),
    approve: command(Verb.APPROVE),
    endSoak: command(Verb.END_SOAK),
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

/** The staged upgrade with this name, or else the only one that rolls out a patch with this name. */
function get(request: Request, given: string) {
  const all = listReadable(request);
  const found = all.find(({ name }) => name === given.trim().toLowerCase());
  if (found !== undefined) return found;
  const name = JSON.stringify(given.slice(0, 64));
  const ofPatch = all.filter(({ spec }) => {
    const { patch, reverts } = spec.settings?.change ?? {};
    return patch !== "" && patch === given.trim() && !reverts;
  });
  if (ofPatch.length > 1) {
    const names = ofPatch.map((each) => each.name).join(", ");
    throw new CodedError(
      "notFound",
      `The patch ${name} has several staged upgrades; name one of ${names}`,
    );
  }
  if (ofPatch[0] !== undefined) return ofPatch[0];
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

function numberOf(name: string): number {
  return Number(GENERATED_NAME.exec(name)?.[1] ?? 0);
}

function chooseName(state: StateCore, given: string, prefix: string): string {
  const names = state.snapshot(StagedUpgradeConfig).map(({ metadata }) => metadata.id);
  const name = given.trim().toLowerCase() || `${prefix}-${Math.max(0, ...names.map(numberOf)) + 1}`;
  if (!names.includes(name)) return name;
  throw new CodedError("alreadyExists", `Staged upgrade "${name}" exists; choose another name`);
}

function prefixOf({ change }: StagedUpgradeConfigSpec): string {
  if (change === undefined) return "upgrade";
  return change.reverts ? "revert" : change.patch ? "patch" : "site";
}

function requestedConfig(request: Request, { settings, patchText }: CreateStagedUpgradeRequest) {
  const { runAs } = permissionsOf(request);
  if (settings?.change === undefined) return configOf(settings, runAs);
  const { change } = settings;
  return configOf(
    change.reverts.trim() === ""
      ? { ...settings, change: normalChange(change, patchText) }
      : settingsOfRevert(request.state, settings, get(request, change.reverts)),
    runAs,
  );
}

function draftOfConfig(name: string, spec: StagedUpgradeConfigSpec) {
  return draftOf(StagedUpgradeConfig, newMetadata(StagedUpgradeConfig, name), { spec });
}

/** Planning a change takes a while, so it does not hold the lock that a pause or an abort needs. */
async function start(request: Request, given: CreateStagedUpgradeRequest, lock: KeyedLock<string>) {
  const { state, authorizer, changes, clock, call } = request;
  const { principal, may } = permissionsOf(request);
  // Says that accounts are needed. Otherwise, the selector would seem to match no cluster.
  if (authorizer.mode === "exposed") authorizer.require(principal, "Operator");
  const asked = requestedConfig(request, given);
  const repeated = findRepeated(state, asked, given);
  if (repeated !== undefined) {
    const upgrade = get(request, repeated);
    requireControl(request, upgrade.spec);
    return { upgrade, isRepeated: true };
  }
  const name = chooseName(state, given.name, prefixOf(asked));
  const draft = draftOfConfig(name, asked);
  createContentChecks([StagedUpgradeConfig], state, { decompress: (bytes) => bytes }, true)(
    "create",
    draft.metadata,
    draft,
  );
  const actor = { account: asked.runAs, purpose: `staged upgrade ${name}`, signal: call.signal };
  const context = { state, may, nowMs: clock.nowMs(), changes, actor };
  const prepared = asked.change &&
    await prepareChange(name, { ...asked, change: asked.change }, given, context);
  const config = { ...prepared?.config ?? asked, fingerprint: given.fingerprint };
  const writes = writesByCluster(config.change, prepared?.writes);
  const planAs = (id: string) => newPlan(id, config, { ...context, nowMs: clock.nowMs(), writes });
  const { plan, fingerprint } = planAs(name);
  const reply = { ...prepared?.effects, fingerprint };
  if (given.dryRun) return { ...reply, upgrade: { name, spec: plan } };
  return await lock("", async () => {
    if (config.change?.reverts) await endOriginal(request, config.change.reverts, writes);
    const id = chooseName(state, given.name, prefixOf(config));
    const { plan } = planAs(id);
    const spec = plan.waves.length === 0
      ? plan
      : await store(request, id, config, prepared?.writes);
    return { ...reply, upgrade: { name: id, spec } };
  });
}

/** Aborts the staged upgrade that a revert undoes. Throws if it has started another cluster meanwhile. */
async function endOriginal(
  request: Request,
  name: string,
  reverts: ReadonlyMap<string, StagedWrite>,
): Promise<void> {
  if (hasEnded(get(request, name).spec)) return;
  refuseLimitedBearer(permissionsOf(request).principal);
  const { spec } = await sendCommand(request, Verb.ABORT, { name });
  const { state } = request;
  const writes = writesByCluster(
    spec.settings?.change,
    peekResource(state, StagedWrites, name)?.spec,
  );
  const missed = spec.clusters.find(({ name, startedMs }) => {
    const staged = startedMs > 0 && reverts.get(name)?.write.skipReason && writes.get(name);
    return staged && progressOfWrite(state, staged) === "written";
  });
  if (missed === undefined) return;
  const text = `it is aborted, but has changed cluster "${missed.name}" meanwhile; revert it again`;
  throw new CodedError("aborted", `Cannot revert "${name}": ${text}`);
}

/** Stores a staged upgrade, and returns its first status. */
async function store(
  request: Request,
  name: string,
  config: StagedUpgradeConfigSpec,
  writes: StagedWritesSpec | undefined,
): Promise<StagedUpgradeSpec> {
  const { state, policy, call } = request;
  refuseLimitedBearer(permissionsOf(request).principal);
  await removeOldest(state);
  if (writes) await putResource(state, StagedWrites, { id: name, spec: writes });
  const draft = draftOfConfig(name, { ...config, fingerprint: "" });
  const record = policy.record?.("create", draft.metadata, call, draft);
  await createResource(state, StagedUpgradeConfig, name, { spec: config });
  record?.();
  const find = () => peekResource(state, StagedUpgrade, name);
  const { spec } = await untilFound(state, StagedUpgrade, call.signal, find);
  if (spec.clusters.length === 0) {
    await removeResource(state, StagedUpgradeConfig, name);
    await removeResource(state, StagedWrites, name);
    throw new CodedError("failedPrecondition", spec.message);
  }
  await amend(state, name, { fingerprint: "" });
  return spec;
}

/** A staged upgrade that may come from a file stays, because applying the file would restart it. */
async function removeOldest(state: StateCore): Promise<void> {
  const ended = listResources(state, StagedUpgradeConfig).filter(({ metadata }) => {
    const status = peekResource(state, StagedUpgrade, metadata.id)?.spec;
    return GENERATED_NAME.test(metadata.id) && managerOf(metadata) === undefined && status &&
      hasEnded(status);
  }).map(({ metadata }) => metadata.id).sort((a, b) => numberOf(a) - numberOf(b));
  for (const id of ended.slice(0, -KEPT_ENDED)) {
    await removeResource(state, StagedUpgradeConfig, id);
  }
  for (const { metadata: { id } } of state.snapshot(StagedWrites)) {
    if (!peekResource(state, StagedUpgradeConfig, id)) {
      await removeResource(state, StagedWrites, id);
    }
  }
}

function checkCommand(
  spec: StagedUpgradeSpec,
  verb: Verb,
  { name, cluster, wave }: Required<Omit<Command, "pause">>,
  nowMs: number,
): void {
  const refusal = (text: string, code: ErrorCode = "failedPrecondition") =>
    new CodedError(code, `Cannot change staged upgrade "${name}": ${text}`);
  if (hasEnded(spec)) throw refusal(`it is ${phaseWordOf(spec)}`);
  if (verb === Verb.RESUME && spec.observedPaused) {
    throw refusal('its spec has "paused: true"; remove that to resume it');
  }
  // Of two users who confirm the same wave, the slower one must not release the wave after it.
  if (wave !== 0 && wave !== nextWaveOf(spec) && [Verb.APPROVE, Verb.END_SOAK].includes(verb)) {
    throw refusal(`wave ${wave} is not the next one; its status is: ${spec.message}`);
  }
  if (verb === Verb.APPROVE && !spec.needsApproval) {
    throw refusal(`no wave waits for an approval; its status is: ${spec.message}`);
  }
  if (verb === Verb.END_SOAK && !findSoakingWave(spec, nowMs)) {
    throw refusal(`no wave waits for its soak time; its status is: ${spec.message}`);
  }
  if (verb !== Verb.SKIP) return;
  const entry = spec.clusters.find(({ name }) => name === cluster);
  if (!entry) {
    throw refusal(`it has no cluster ${JSON.stringify(cluster.slice(0, 64))}`, "notFound");
  }
  if (entry.state === State.UPGRADED && !isSkippable(entry)) {
    throw refusal(`cluster "${cluster}" is already upgraded`);
  }
}

function requireControl(request: Request, { clusters }: StagedUpgradeSpec): void {
  const [{ authorizer }, { principal }] = [request, permissionsOf(request)];
  const planned = clusters.filter(({ wave }) => wave >= 0);
  if (planned.length === 0) authorizer.require(principal, "Operator");
  for (const each of planned) authorizer.require(principal, "Operator", each.name);
}

async function sendCommand(request: Request, verb: Verb, given: Command) {
  const { state, authorizer, call } = request;
  const [{ name, spec }, { principal, runAs }] = [get(request, given.name), permissionsOf(request)];
  const [{ pause, wave = 0 }, cluster] = [given, given.cluster?.trim() ?? ""];
  requireControl(request, spec);
  checkCommand(spec, verb, { name, cluster, wave }, request.clock.nowMs());
  if (verb === Verb.RESUME) {
    refuseLimitedBearer(principal);
    await amend(state, name, { runAs });
  }
  const command = { id: crypto.randomUUID(), verb, actor: principal.identity, cluster, pause };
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
