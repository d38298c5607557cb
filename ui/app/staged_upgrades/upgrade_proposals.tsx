// SPDX-License-Identifier: AGPL-3.0-or-later

/** Actions on staged upgrades for the preview dialog: start, pause, resume, abort and skip. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  StagedUpgradeService,
  type StagedUpgradeSettings,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  clustersIn,
  describeSteps,
  describeVersions,
  templateWarningOf,
} from "../../../resources/staged_upgrades/summary.ts";
import type { Api } from "../../core/connection/api.ts";
import { Text } from "../../core/parts/text.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { count, formatList } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { formatDurationField } from "../cluster/duration_field.ts";
import type { Upgrade } from "./upgrade_state.ts";

/** The errors of a dry run that the user can correct in the form. */
const REFUSALS = ["invalidArgument", "failedPrecondition", "notFound", "alreadyExists"];
const STEPS_FINISH = "A version change that has started still reaches all machines of its cluster.";

function commandOf(name: string, settings: StagedUpgradeSettings): string {
  const options = {
    name,
    selector: settings.selector,
    cluster: settings.clusters.join(","),
    talos: settings.talosVersion,
    kubernetes: settings.kubernetesVersion,
    canary: settings.canary,
    // Commas separate waves, so "&" joins the terms of one selector.
    waves: settings.waves.map((wave) => wave.replace(/,(?![^()]*\))/g, "&")).join(","),
    soak: formatDurationField(settings.soakSeconds),
    concurrency: String(settings.concurrency),
    "max-failures": String(settings.maxFailures),
  };
  const words = Object.entries(options).flatMap(([key, value]) => value ? [`--${key}`, value] : []);
  return ctl("fleet", "upgrade", ...words, ...settings.allManifests ? ["--all-manifests"] : []);
}

function Waves({ spec: { waves, clusters, settings } }: { spec: StagedUpgradeSpec }) {
  const describe = (cluster: StagedCluster): string =>
    `${cluster.name}: ${describeSteps(cluster, settings).join(" → ")}` +
    (cluster.message && ` (waits: ${cluster.message})`);
  return (
    <>
      {waves.map(({ name }, index) => (
        <div key={index} className="stack tight">
          <strong>
            Wave {index + 1}: <Text value={name} />
          </strong>
          <MessageList of={clusters.filter(({ wave }) => wave === index).map(describe)} />
        </div>
      ))}
    </>
  );
}

function effectsOf(spec: StagedUpgradeSpec): Omit<Plan, "steps"> {
  const planned = clustersIn(spec, State.PENDING);
  const reboots = planned.some(({ steps, talosVersion }) =>
    steps.at(-1)?.talosVersion !== talosVersion
  );
  return {
    skipped: clustersIn(spec, State.SKIPPED).map(({ name, message }) => `${name}: ${message}`),
    notes: [templateWarningOf(spec) ?? []].flat(),
    count: planned.length,
    ...planned.length > 0 &&
      { weight: reboots ? "reboot" : "restart", detail: <Waves spec={spec} /> },
  };
}

/** Starts exactly the plan that the preview shows. `onDone` gets the name of the staged upgrade. */
export function upgradeStart(
  name: string,
  settings: StagedUpgradeSettings,
  onDone: (name: string) => void,
): Proposal {
  let created = name;
  const command = commandOf(name, settings);
  const plan = async (api: Api): Promise<Plan> => {
    const client = api.client(StagedUpgradeService);
    const { upgrade, fingerprint } = await client.create({ name, settings, dryRun: true });
    if (upgrade?.spec === undefined) return { steps: [] };
    const start = async (): Promise<void> => {
      created = (await client.create({ name, settings, fingerprint })).upgrade?.name ?? name;
    };
    const { length } = clustersIn(upgrade.spec, State.PENDING);
    const text = `Upgrade ${count(length, "cluster")} to ${describeVersions(settings)}, in ` +
      count(upgrade.spec.waves.length, "wave");
    const steps = length === 0 ? [] : [call(text, start)];
    return { ...effectsOf(upgrade.spec), steps, basis: [fingerprint], command };
  };
  return {
    title: "Start a staged upgrade",
    verb: "Start",
    plan: (api) =>
      plan(api).catch((error) => {
        if (!REFUSALS.includes(codeOf(error) ?? "")) throw error;
        return { steps: [], problems: [formatError(error)], command };
      }),
    onDone: () => onDone(created),
  };
}

/** Pauses, resumes or aborts a staged upgrade. */
export function upgradeControl(
  verb: "Pause" | "Resume" | "Abort",
  { name, spec }: Upgrade,
): Proposal {
  const method = ({ Pause: "pause", Resume: "resume", Abort: "abort" } as const)[verb];
  const run = async (api: Api) => void await api.client(StagedUpgradeService)[method]({ name });
  const failed = spec.phase === Phase.FAILED ? clustersIn(spec, State.FAILED) : [];
  const retried = formatList(failed.map((cluster) => cluster.name));
  const notes = {
    pause: ["No further step starts.", STEPS_FINISH],
    resume: [
      "The remaining steps run with your permissions.",
      ...retried ? [`The failed clusters are tried again, even after a rollback: ${retried}.`] : [],
    ],
    abort: ["The staged upgrade cannot be resumed, and nothing is rolled back.", STEPS_FINISH],
  }[method];
  return {
    title: `${verb} staged upgrade ${name}`,
    verb,
    plan: () => ({
      steps: [call(`${verb} ${name}`, run)],
      notes,
      command: ctl("fleet", method, name),
    }),
  };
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
      command: ctl("fleet", "skip", name, cluster),
    }),
  };
}
