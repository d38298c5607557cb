// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts staged changes: `batuta ctl fleet patch`, their undo, and `site apply` in waves. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { sh } from "../../../lib/base/shell.ts";
import {
  type StagedChangeSchema,
  type StagedUpgradeSettings,
  StagedUpgradeSettingsSchema,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeSpecSchema,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { hasEnded } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { splitWaves } from "../../../resources/staged_upgrades/summary.ts";
import { readText } from "../../input_file.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { confirm } from "../confirm.ts";
import { checkPatchText } from "../patch/write.ts";
import type { ReviewOptions } from "../plan/review.ts";
import { parseRiskIds } from "../plan/risks.ts";
import { subjectsOf } from "../rollout/subjects.ts";
import { readCount, readList, readTimeout, readWait } from "../usage.ts";
import type { WaveOptions } from "../wave_options.ts";
import { formatChangePlan } from "./print.ts";
import {
  find,
  type FleetClient,
  follow,
  type FollowOptions,
  withFleet,
} from "./staged_upgrades.ts";

/** The options of every staged change. */
export type ChangeOptions = WaveOptions & ReviewOptions & Partial<FollowOptions>;

interface Selection {
  readonly selector?: string | undefined;
  readonly cluster?: readonly string[];
}

interface PatchOptions extends ChangeOptions, Selection {
  readonly file: string;
  readonly set?: string;
  readonly now?: boolean;
  readonly weight: string;
}

interface Request {
  readonly settings: MessageInitShape<typeof StagedUpgradeSettingsSchema>;
  readonly patchText?: string;
  /** The request ends this staged upgrade, even if it changes no cluster. */
  readonly aborts?: string | undefined;
}

const DEFAULT_PACE = { waves: [], soakSeconds: 600, concurrency: 1 };

function paceOf(
  { canary = "", waves, soak, concurrency, approval = "" }: WaveOptions,
  defaults: Pick<StagedUpgradeSettings, "waves" | "soakSeconds" | "concurrency">,
) {
  return {
    canary,
    approval,
    waves: waves?.flatMap(splitWaves) ?? defaults.waves,
    soakSeconds: soak === undefined ? defaults.soakSeconds : readWait("--soak", soak) / 1000,
    concurrency: concurrency === undefined
      ? defaults.concurrency
      : readCount("--concurrency", concurrency, 1),
  };
}

/** The settings of a staged change for the selected clusters. */
export function changeSettingsOf(
  change: MessageInitShape<typeof StagedChangeSchema>,
  options: WaveOptions & Selection,
): Request["settings"] {
  const [{ selector = "" }, clusters] = [
    options,
    readList(options.cluster && [...options.cluster]),
  ];
  if ((selector.trim() === "") === (clusters.length === 0)) {
    throw usageError("Choose the clusters either with --selector or by their names");
  }
  return { change, selector, clusters, ...paceOf(options, DEFAULT_PACE) };
}

/** Shows the plan of a staged change, and starts it. The same change is not started twice. */
export async function startChange(
  client: FleetClient,
  { aborts, ...given }: Request,
  options: ChangeOptions,
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout ?? "none");
  const acceptRisks = parseRiskIds(options.acceptRisk ?? []);
  const request = { ...given, name: options.name ?? "", acceptRisks };
  let reply = await client.create({ ...request, dryRun: true });
  if (!reply.isRepeated) {
    const { spec = create(StagedUpgradeSpecSchema) } = reply.upgrade ?? {};
    writeOutput(`${formatChangePlan(spec, reply)}\n`);
    if (aborts) writeOutput(`This aborts staged upgrade "${aborts}".\n`);
    else if (spec.waves.length === 0) return writeOutput("nothing was changed\n");
    if (options.dryRun) return writeOutput("nothing was changed (dry run)\n");
    await confirm({ question: "Start this staged upgrade?" }, options);
    reply = await client.create({ ...request, fingerprint: reply.fingerprint });
  }
  const { name = "", spec } = reply.upgrade ?? {};
  if (!spec?.waves.length) return writeOutput("no cluster was changed\n");
  const outcome = reply.isRepeated
    ? "has this change already, and keeps its settings"
    : "has started";
  writeOutput(
    `staged upgrade "${name}" ${outcome}; see "${sh`batuta ctl fleet status ${name}`}"\n`,
  );
  subjectsOf(options).stagedUpgrades.add(name);
  // A repeated command must not report success for a change that has stopped.
  const hasStopped = spec.phase === Phase.FAILED;
  if (hasStopped || options.wait && !options.dryRun) await follow(client, name, "text", timeoutMs);
}

/** Runs `batuta ctl fleet patch`. */
export async function runPatch(patch: string, options: PatchOptions): Promise<void> {
  const { file, set = "" } = options;
  if (patch.trim() === "") throw usageError("the name of a patch must not be empty");
  if (!/^\d{1,3}$/.test(options.weight.trim())) {
    throw usageError(`--weight must be from 0 to 999: got "${options.weight}"`);
  }
  const settings = changeSettingsOf({
    patch,
    set,
    weight: Number(options.weight),
    now: options.now,
  }, options);
  const patchText = checkPatchText(readText(file), file === "-" ? "standard input" : `"${file}"`);
  await withFleet(options, (client) => startChange(client, { settings, patchText }, options));
}

/** Runs `batuta ctl rollout undo` for a staged patch or site revision. */
export async function runRevert(given: string, options: ChangeOptions): Promise<void> {
  if (given.trim() === "") throw usageError("the name of a staged upgrade must not be empty");
  await withFleet(options, async (client) => {
    const { name, spec } = await find(client, given);
    const pace = paceOf(options, create(StagedUpgradeSettingsSchema, spec?.settings));
    const aborts = spec && !hasEnded(spec) ? name : undefined;
    await startChange(
      client,
      { settings: { ...pace, change: { reverts: name } }, aborts },
      options,
    );
  });
}
