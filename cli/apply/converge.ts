// SPDX-License-Identifier: AGPL-3.0-or-later

/** Carries out a plan that the user has agreed to, from taking the Lease to releasing it. @module */

import { isApplied } from "../../controllers/safety/config_risk/machine_facts.ts";
import { formatError } from "../../lib/base/errors.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { AppliedPatches } from "../../resources/config/config_rollback.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterHookStatus } from "../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { identityOf } from "../../talos/config/adoption/identity.ts";
import { guardCalls } from "./calls.ts";
import type { Display } from "./display.ts";
import { namesOf } from "./effects.ts";
import { attempt, Ending, impossible, refused, stopped, type Timing, waitUntil } from "./ending.ts";
import { startEngine } from "./engine.ts";
import { type HeldLease, type Notes, notesOf, takeLease, withoutLease } from "./lease.ts";
import { createMarker } from "./marker.ts";
import { createSigner, listLeftovers } from "./marks.ts";
import type { ApplyPlan } from "./plan.ts";
import type { ApplyNode, ApplyOptions, ApplyPorts, StoredLease } from "./ports.ts";
import { readBack } from "./read_back.ts";
import type { Rollout } from "./rollout.ts";
import type { ApplySettings } from "./settings.ts";
import { finishLeftovers, runSteps } from "./steps.ts";
import { readTraces, type Survey } from "./survey.ts";
import { LAST_WRITES_MS, windDown } from "./wind_down.ts";

const START_MS = 60_000;
/** An API server may answer without being ready, and the files may be its repair. */
const WATCHES_MS = 10_000;
const MAX_STOP_LENGTH = 2_000;

/** A run that has its consent. */
export interface Job extends Timing {
  readonly options: ApplyOptions;
  readonly ports: ApplyPorts;
  readonly settings: ApplySettings;
  readonly survey: Survey;
  readonly plan: ApplyPlan;
  /** Those of the last run. */
  readonly notes: Notes;
  /** The cluster needs no call. */
  readonly isIdle: boolean;
  readonly display: Display;
  readonly cleanup: AsyncDisposableStack;
  interrupts(): number;
  /** Ends the run at once. */
  abort(error: unknown): void;
}

/** The Lease is absent while the Kubernetes API cannot store it. */
interface Tenure {
  lease?: HeldLease | undefined;
  /** The work of an earlier run that this one has learnt of too late. */
  due?: Notes;
}

/** Returns why the Lease cannot be stored. */
async function acquire(job: Job, observed: StoredLease | string): Promise<HeldLease | string> {
  if (typeof observed === "string") return observed;
  const { survey, plan, ports: { identity }, clock, signal, abort } = job;
  const notes = { ...notesOf(observed), files: plan.hash, stop: undefined };
  const holder = { identity, clock, signal, onLost: abort };
  const lease = await attempt(takeLease(survey.records, observed, notes, holder));
  return lease instanceof Error ? formatError(lease) : lease;
}

/** The user may have taken long to answer. */
async function requireUnchanged({ ports, plan }: Job): Promise<void> {
  const now = new Map((await ports.inspect()).nodes.map((node) => [node.id, node]));
  const others = plan.nodes.filter(({ id, config, talosVersion }) =>
    now.get(id)?.config !== config || now.get(id)?.talosVersion !== talosVersion
  );
  if (others.length === 0) return;
  throw impossible(
    `Cannot use the plan: ${namesOf(others)} has changed since. Repeat the command.`,
  );
}

async function startRollout(job: Job, tenure: Tenure): Promise<Rollout> {
  const { plan, ports, survey: { records, leftovers }, clock, signal, display, settings } = job;
  const first = plan.nodes.find(({ role }) => role === "controlplane");
  if (first === undefined) {
    throw refused("no control plane is among the nodes; add all to --nodes.");
  }
  const identity = identityOf(first.config);
  const signer = createSigner(identity.bundle.certs.os.key);
  const connection = await ports.connect(plan.nodes, job.cleanup);
  const { state } = connection;
  const isOptional = tenure.lease === undefined;
  const marker = createMarker({ state, records, signer, ...plan, files: plan.hash, isOptional });
  marker.inherit(leftovers);
  const note = async (changes: Notes): Promise<boolean> => {
    signal.throwIfAborted();
    const stop = changes.stop && { stop: plan.mask(changes.stop).slice(0, MAX_STOP_LENGTH) };
    return await tenure.lease?.renew({ ...changes, ...stop }) === undefined;
  };
  const calls = guardCalls(connection.adapters, {
    marker,
    checkLease: async () => void await note({}),
    storeHooks: async () =>
      void await note(hookNotes({ state, signer, cluster: identity.clusterName })),
    installerOf(id) {
      const image = plan.talos?.installers.get(id)?.image;
      if (image === undefined) throw new TypeError(`The plan has no upgrade of machine "${id}"`);
      return image;
    },
  });
  const hooks = signer.open(ClusterHookStatus.schema, job.notes.hooks);
  const seed = { plan, identity, settings, hooks };
  const engine = await startEngine(connection, calls, seed, ports, job.abort);
  job.cleanup.defer(() => engine.stop());
  const { interrupts } = job;
  const followsDeadRun = typeof job.survey.lease === "string" || job.survey.lease.holder !== "";
  return {
    ...engine,
    followsDeadRun,
    plan,
    marker,
    signer,
    display,
    clock,
    signal,
    interrupts,
    note,
  };
}

function hookNotes(
  { state, signer, cluster }: Pick<Rollout, "state" | "signer" | "cluster">,
): Notes {
  const spec = peekResource(state, ClusterHookStatus, cluster)?.spec;
  return { hooks: spec && signer.sign(ClusterHookStatus.schema, spec) };
}

/** A rollback needs the record of what each node runs. */
async function awaitStart(run: Rollout, hasApi: boolean): Promise<void> {
  const { state, plan, cluster } = run;
  const listUnknown = () =>
    plan.nodes.filter(({ id }) =>
      !peekResource(state, TalosSessionStatus, id)?.spec.connected ||
      !peekResource(state, ClusterMachineStatus, id)?.spec.stage ||
      !peekResource(state, AppliedPatches, id)?.spec.passed ||
      !peekResource(state, MachineUpgrade, id)?.spec.installed
    );
  if (!await waitUntil(run, START_MS, () => listUnknown().length === 0)) {
    throw impossible(`Cannot watch ${namesOf(listUnknown())} through the Talos API.`);
  }
  if (hasApi) {
    await waitUntil(run, WATCHES_MS, () => !!peekResource(state, KubernetesStatus, cluster));
  }
}

/** The files may have brought back the Kubernetes API, and with it the marks of an earlier run. */
async function catchUp(job: Job, run: Rollout, tenure: Tenure): Promise<void> {
  const traces = await readTraces(job.survey.records, job, () => {});
  const lease = await acquire(job, typeof traces === "string" ? traces : traces.lease);
  if (typeof traces === "string" || typeof lease === "string") return;
  tenure.lease = lease;
  const { hooks, kubernetes } = notesOf(traces.lease);
  tenure.due = { hooks, kubernetes: job.plan.kubernetes ? undefined : kubernetes };
  if (tenure.due.hooks ?? tenure.due.kubernetes) {
    job.display.note("An earlier run has left hooks or manifests. Repeat the command for them.");
  }
  const leftovers = listLeftovers(job.plan.nodes, traces.marked);
  run.marker.inherit(leftovers);
  await finishLeftovers(run, leftovers);
}

/** Nodes that have passed before a stop keep the change. */
function describeChanged({ state, plan }: Rollout): string[] {
  const changed = plan.nodes.filter(({ id, text, config }) =>
    text !== config &&
    isApplied(new TextEncoder().encode(text), peekResource(state, ClusterMachineConfigStatus, id))
  );
  const upgraded = plan.nodes.filter(({ id }) => {
    const installer = plan.talos?.installers.get(id);
    const { attempt, installed } = peekResource(state, MachineUpgrade, id)?.spec ?? {};
    return installer !== undefined && attempt && installed?.version === installer.version &&
      (installer.schematic ?? installed.schematic) === installed.schematic;
  });
  return [
    ...upgraded.length > 0 ? [`These nodes run the new image: ${namesOf(upgraded)}.`] : [],
    ...changed.length > 0 ? [`These nodes keep their new files: ${namesOf(changed)}.`] : [],
  ];
}

/** A node may fail during the read-back, and the Kubernetes API during the last writes. */
async function finish(run: Rollout): Promise<void> {
  const left = (await windDown(run, true)).join(" ");
  if (run.marker.listUnverified().length > 0) throw stopped(`a node has failed late. ${left}`);
  if (left !== "") throw impossible(`Cannot finish the run; repeat the command. ${left}`);
}

async function release(job: Job, lease: HeldLease | undefined, notes: Notes): Promise<void> {
  const isReleased = async () => await lease?.release(notes) === undefined;
  if (await waitUntil(job, LAST_WRITES_MS, isReleased, 2_000)) return;
  job.ports.terminal.print("The Lease could not be released. The next run takes it over.");
}

const NO_NOTES: Required<Notes> = {
  files: undefined,
  stop: undefined,
  talos: undefined,
  kubernetes: undefined,
  hooks: undefined,
};

/**
 * Returns the nodes, which run their files.
 *
 * @throws Ending
 */
export async function converge(job: Job): Promise<readonly ApplyNode[]> {
  const { options, ports, survey, plan, display, signal } = job;
  const { print } = ports.terminal;
  const taken = await acquire(job, survey.lease);
  if (typeof taken === "string" && options.lease !== false) {
    throw withoutLease(taken);
  }
  const tenure: Tenure = { lease: typeof taken === "string" ? undefined : taken };
  let run: Rollout | undefined;
  try {
    await requireUnchanged(job);
    if (!job.isIdle) {
      run = await startRollout(job, tenure);
      await awaitStart(run, typeof survey.lease !== "string");
      await runSteps(run, survey.leftovers, job.notes, options);
      if (tenure.lease === undefined) await catchUp(job, run, tenure);
    }
    display.end();
    const nodes = await readBack(plan, ports, job);
    const ended = run;
    run = undefined;
    if (ended) await finish(ended);
    await release(job, tenure.lease, { ...NO_NOTES, ...tenure.due });
    return nodes;
  } catch (error) {
    signal.throwIfAborted();
    display.end();
    const stop = error instanceof Ending && error.stop
      ? plan.mask(error.stop).slice(0, MAX_STOP_LENGTH)
      : undefined;
    if (stop !== undefined) void tenure.lease?.renew({ stop }).catch(() => {});
    if (run) {
      [...await windDown(run, false), ...describeChanged(run)].forEach((line) => print(line));
    }
    await release(job, tenure.lease, { ...stop && { stop }, ...run && hookNotes(run) });
    throw error;
  }
}
