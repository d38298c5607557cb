// SPDX-License-Identifier: AGPL-3.0-or-later

/** Actions on staged upgrades for the preview dialog: start, revert, and the controls. @module */

import { create } from "@bufbuild/protobuf";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import {
  type CreateStagedUpgradeReply,
  type StagedCluster,
  StagedCluster_State as State,
  StagedUpgradeService,
  type StagedUpgradeSettings,
  StagedUpgradeSettingsSchema,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  listControlEffects,
  nextWaveOf,
} from "../../../resources/staged_upgrades/control_effects.ts";
import {
  clustersIn,
  describeOrder,
  describePlan,
  describeTarget,
  templateWarningOf,
} from "../../../resources/staged_upgrades/summary.ts";
import { hasEnded } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { count, formatList } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { formatDurationField } from "../cluster/duration_field.ts";
import { refusedPlan } from "../../core/preview/operation.ts";

const STEPS_FINISH = "A change that has started still reaches all machines of its cluster.";

/** A staged upgrade and its name. */
export interface Upgrade {
  readonly name: string;
  readonly spec: StagedUpgradeSpec;
}

/** The arguments of Create. */
interface Start {
  readonly name: string;
  readonly settings: StagedUpgradeSettings;
  readonly patchText?: string;
  /** The start ends this staged upgrade, even if it changes no cluster. */
  readonly aborts?: string | undefined;
}

function commandOf({ name, settings }: Start): string {
  const { change } = settings;
  if (change?.reverts) return ctl("rollout", "undo", `fleet/${change.reverts}`);
  const options = {
    name,
    selector: settings.selector,
    cluster: settings.clusters.join(","),
    ...change && { file: "patch.yaml", set: change.set, weight: String(change.weight) },
    talos: settings.talosVersion,
    kubernetes: settings.kubernetesVersion,
    canary: settings.canary,
    // Commas separate waves, so "&" joins the terms of one selector.
    waves: settings.waves.map((wave) => wave.replace(/,(?![^()]*\))/g, "&")).join(","),
    soak: formatDurationField(settings.soakSeconds),
    concurrency: String(settings.concurrency),
    "max-failures": change ? "" : String(settings.maxFailures),
    approval: settings.approval,
  };
  const words = Object.entries(options).flatMap(([key, value]) => value ? [`--${key}`, value] : []);
  if (change) return ctl("fleet", "patch", change.patch, ...words);
  return ctl("fleet", "upgrade", ...words, ...settings.allManifests ? ["--all-manifests"] : []);
}

function effectsOf(spec: StagedUpgradeSpec, reply: CreateStagedUpgradeReply): Omit<Plan, "steps"> {
  const planned = clustersIn(spec, State.PENDING);
  const reboots = spec.settings?.change
    ? reply.reboots
    : planned.some(({ steps, talosVersion }) => steps.at(-1)?.talosVersion !== talosVersion);
  const risks = reply.risks.map(({ id, cluster, message, advice, verdict }) =>
    `Risk ${id}: ${message}; ${advice}.` +
    (verdict === RiskVerdict.UNACKNOWLEDGED
      ? ` Cluster ${cluster} waits at its turn until you acknowledge this risk.`
      : "")
  );
  const waves = planned.map((cluster) =>
    `Wave ${cluster.wave + 1} (${spec.waves[cluster.wave]?.name}), ${cluster.name}: ${
      describePlan(cluster, spec.settings)
    }`
  );
  const order = spec.settings && planned.length > 1
    ? `Order: ${describeOrder(spec.settings)}.`
    : [];
  return {
    skipped: clustersIn(spec, State.SKIPPED).map(({ name, message }) => `${name}: ${message}`),
    notes: [templateWarningOf(spec) ?? [], risks, reply.warnings, order, waves].flat(),
    count: planned.length,
    ...planned.length > 0 && { weight: reboots ? "reboot" : "restart" },
  };
}

function describeStart(spec: StagedUpgradeSpec): string {
  const clusters = count(clustersIn(spec, State.PENDING).length, "cluster");
  const [target, waves] = [describeTarget(spec.settings), count(spec.waves.length, "wave")];
  return spec.settings?.change
    ? `Roll the ${target} out to ${clusters}, in ${waves}`
    : `Upgrade ${clusters} to ${target}, in ${waves}`;
}

/** Starts exactly the plan that the preview shows. `onDone` gets the name of the staged upgrade. */
export function upgradeStart(given: Start, onDone: (name: string) => void): Proposal {
  const { aborts, ...request } = given;
  let created = request.name;
  const command = commandOf(given);
  const plan = async (api: Api): Promise<Plan> => {
    const client = api.client(StagedUpgradeService);
    const reply = await client.create({ ...request, dryRun: true });
    const { upgrade: { name = "", spec } = {}, fingerprint } = reply;
    if (spec === undefined) return { steps: [] };
    if (reply.isRepeated) {
      return { steps: [], problems: [`Staged upgrade ${name} has this change already.`] };
    }
    const start = async (): Promise<void> => {
      const { upgrade } = await client.create({ ...request, fingerprint });
      created = upgrade?.spec?.waves.length ? upgrade.name : aborts ?? created;
    };
    const text = [aborts && `Abort ${aborts}`, spec.waves.length > 0 && describeStart(spec)]
      .filter(Boolean).join(". ");
    const steps = text === "" ? [] : [{ text, parts: [{ text, diff: reply.diff }], run: start }];
    return { ...effectsOf(spec, reply), steps, basis: [fingerprint] };
  };
  const { reverts } = request.settings.change ?? {};
  return {
    title: reverts ? `Undo staged upgrade ${reverts}` : "Start a staged upgrade",
    verb: reverts ? "Undo" : "Start",
    plan: async (api) => ({ ...await plan(api).catch(refusedPlan), command }),
    onDone: () => onDone(created),
  };
}

/** Undoes a staged patch or site revision, in the same waves. */
export function upgradeRevert({ name, spec }: Upgrade, onDone: (name: string) => void): Proposal {
  const { waves = [], soakSeconds = 0, concurrency = 1 } = spec.settings ?? {};
  const pace = { waves, soakSeconds, concurrency };
  const settings = create(StagedUpgradeSettingsSchema, { ...pace, change: { reverts: name } });
  return upgradeStart({ name: "", settings, aborts: hasEnded(spec) ? undefined : name }, onDone);
}

type Control = Parameters<typeof listControlEffects>[0];

function listNotes(method: Control, spec: StagedUpgradeSpec): string[] {
  const failed = spec.phase === Phase.FAILED ? clustersIn(spec, State.FAILED) : [];
  const retried = formatList(failed.map((cluster) => cluster.name));
  return {
    pause: ["No further machine is changed. Machines that are being changed finish."],
    resume: [
      "The remaining steps run with your permissions.",
      ...retried ? [`The failed clusters are tried again, even after a rollback: ${retried}.`] : [],
    ],
    approve: ["The next wave starts once the changed clusters have passed their health checks."],
    endSoak: ["The soak time ends now. An approval and the health checks are still needed."],
    abort: ["The staged upgrade cannot be resumed, and nothing is rolled back.", STEPS_FINISH],
  }[method];
}

/** Why the wave that the page showed can no longer be released. */
function findWaveProblems(method: Control, wave: number, spec: StagedUpgradeSpec): string[] {
  const approver = spec.waves[wave - 1]?.approvedBy;
  if (method === "approve" && approver && (wave !== nextWaveOf(spec) || !spec.needsApproval)) {
    return [`${approver} has already approved wave ${wave}.`];
  }
  return wave === 0 || wave === nextWaveOf(spec) ? [] : [`Wave ${wave} is no longer the next one.`];
}

/** Pauses, resumes, approves or aborts a staged upgrade. It releases only the wave that was shown. */
export function upgradeControl(
  verb: "Pause" | "Resume" | "Approve" | "Continue" | "Abort",
  { name, spec: shown }: Upgrade,
): Proposal {
  const method = ({
    Pause: "pause",
    Resume: "resume",
    Approve: "approve",
    Continue: "endSoak",
    Abort: "abort",
  } as const)[verb];
  const wave = method === "approve" || method === "endSoak" ? nextWaveOf(shown) : 0;
  const run = async (api: Api) =>
    void await api.client(StagedUpgradeService)[method]({ name, wave });
  const plan = async (api: Api): Promise<Plan> => {
    const { upgrades } = await api.client(StagedUpgradeService).list({ name });
    const spec = upgrades[0]?.spec ?? shown;
    const problems = findWaveProblems(method, wave, spec);
    if (problems.length > 0) return { steps: [], problems };
    const notes = listNotes(method, spec);
    return {
      steps: [call(wave ? `${verb} wave ${wave} of ${name}` : `${verb} ${name}`, run)],
      notes: [...notes, ...listControlEffects(method, spec)],
      basis: notes,
      command: method === "endSoak"
        ? ctl("rollout", "resume", `fleet/${name}`, "--now")
        : ctl("rollout", method === "abort" ? "skip" : method, `fleet/${name}`),
    };
  };
  return { title: `${verb} staged upgrade ${name}`, verb, plan };
}

/** Leaves a cluster out of a staged upgrade. */
export function clusterSkip(name: string, { name: cluster, wave }: StagedCluster): Proposal {
  const run = async (api: Api) =>
    void await api.client(StagedUpgradeService).skip({ name, cluster });
  return {
    title: `Skip cluster ${cluster}`,
    verb: "Skip",
    plan: () => ({
      steps: [call(`Leave ${cluster} out of ${name}`, run)],
      notes: [
        wave === 0
          ? "If no other cluster has been upgraded yet, the next cluster becomes the canary."
          : "Its wave can finish without it, and it no longer counts against the failure budget.",
        STEPS_FINISH,
      ],
      command: ctl("rollout", "skip", `fleet/${name}/${cluster}`),
    }),
  };
}
