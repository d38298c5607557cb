// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl apply` and `batuta ctl diff`: send the files to the server as one change set. @module */

import { CodedError, detailOf } from "../../../lib/base/errors.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { usageError } from "../../usage.ts";
import { confirm } from "../confirm.ts";
import {
  checkCanConsent,
  type ConsentOptions,
  losesData,
  obtainConsent,
  warnOfMissingConsent,
  whileOutdated,
} from "../plan/consent.ts";
import {
  acknowledgementsOf,
  applyChange,
  applyChanges,
  canForce,
  lacksChangeSets,
  MAX_CHANGES,
  planChanges,
  refusalOf,
} from "../plan/change_set.ts";
import { reportDiff } from "../plan/diff.ts";
import { formatEffects, printPlan } from "../plan/print.ts";
import { checkDryRun, type RiskOptions, warnOfRisks } from "../plan/risks.ts";
import { pointToSources } from "../plan/sources.ts";
import { type FileOptions, withDrafts } from "./apply.ts";
import { applyEach, dryRunEach, sortDrafts } from "./apply_each.ts";
import type { Format } from "../output/formats.ts";
import { isWriteRisk } from "../../../resources/reasons/risk.ts";
import { unacknowledgedOf } from "../../../resources/risk/risk.ts";

interface ApplyOptions extends FileOptions, RiskOptions, ConsentOptions {
  readonly dryRun?: boolean;
  readonly force?: boolean;
  readonly output?: Format;
}

/** A request may have 32 MiB, which includes the metadata of the resources. */
const MAX_PLANNED_MIB = 24;

/** Applies files; all of them are read and validated before the first resource is written. */
export async function runApply(options: ApplyOptions): Promise<void> {
  const { dryRun = false, output } = options;
  if (output !== undefined && !dryRun) throw usageError("--output needs --dry-run");
  await withDrafts(options, async (request) => {
    const { drafts, templates, state, channel } = request;
    if (templates.length > 0) {
      return await (await import("../template/sync.ts")).syncTemplates(request, options);
    }
    const changes = drafts.map(applyChange);
    const bytes = drafts.reduce(
      (sum, each) => sum + each.protoSpec.length + each.yamlSpec.length,
      0,
    );
    if ((changes.length > MAX_CHANGES || bytes > MAX_PLANNED_MIB << 20) && output === undefined) {
      console.error(
        `batuta: more than ${MAX_CHANGES} resources or ${MAX_PLANNED_MIB} MiB are applied without a plan`,
      );
      const question = "Apply the files, although they may reboot or wipe machines?";
      if (!dryRun) {
        checkCanConsent(options, "have no plan, and may wipe machines or delete data");
        await confirm({ question }, options);
      }
    } else {
      try {
        return await (dryRun ? planFiles : applyFiles)(channel, changes, options);
      } catch (error) {
        if (!lacksChangeSets(error) || output !== undefined) throw error;
      }
    }
    const sorted = await sortDrafts(state, drafts);
    await (dryRun ? dryRunEach(channel, sorted) : applyEach(state, sorted));
  });
}

/** Prints the plan of files, and sets the exit code as `kubectl diff` does. */
export function runDiff(options: FileOptions & { readonly output: Format }): Promise<void> {
  return reportDiff(
    () =>
      withDrafts(
        options,
        async (request) => {
          const { channel, templates, drafts } = request;
          if (templates.length > 0) {
            return await (await import("../template/sync.ts")).diffTemplates(request, {});
          }
          await pointToSources(request);
          return await planChanges(channel, drafts.map(applyChange), { comparesFiles: true });
        },
      ),
    options.output,
  );
}

function printOutcomes(resources: ChangePlan["resources"], suffix = ""): void {
  for (const { ref, outcome } of resources) {
    if (outcome !== "refused") console.log(`${ref?.type}/${ref?.id} ${outcome}${suffix}`);
  }
}

function withForceHint(refusal: CodedError, plan: ChangePlan): CodedError {
  if (!canForce(plan)) return refusal;
  const { code, message, details } = refusal;
  return new CodedError(code, `${message}; to apply the files anyway, pass --force`, { details });
}

async function planFiles(
  channel: Channel,
  changes: readonly Change[],
  options: ApplyOptions,
): Promise<void> {
  const { output, force = false, acceptRisk } = options;
  const plan = await planChanges(channel, [...changes, ...acknowledgementsOf({ acceptRisk })]);
  if (output === undefined) {
    // Scripts read one line per resource from standard output.
    const isRefused = unacknowledgedOf(plan.preview).some((risk) => !force || isWriteRisk(risk));
    printOutcomes(plan.resources, isRefused ? " (dry run; needs --accept-risk)" : " (dry run)");
    const effects = formatEffects(plan);
    if (effects !== "") console.error(`\n${effects}`);
  } else printPlan(plan, output);
  warnOfMissingConsent(plan, options);
  const refusal = refusalOf(plan);
  if (refusal === undefined) return checkDryRun(plan, { acceptRisk, force });
  if (!force || !canForce(plan)) throw withForceHint(refusal, plan);
  for (const { text } of plan.preview?.problems ?? []) console.error(`batuta: forced: ${text}`);
}

/** Writes exactly the plan that has the user's consent. */
async function writeFiles(
  channel: Channel,
  changes: readonly Change[],
  approved: Set<string>,
  options: ApplyOptions,
): Promise<ChangePlan> {
  const { force = false, acceptRisk, yes } = options;
  const plan = await planChanges(channel, changes);
  const refusal = refusalOf(plan);
  if (refusal !== undefined && !(force && canForce(plan))) throw withForceHint(refusal, plan);
  await obtainConsent(plan, { question: "Apply the files?", approved }, options);
  // A forced change is stored while its machines wait for a risk, but a loss needs the approval first.
  const isForced = force && (refusal !== undefined || !losesData(plan));
  const { fingerprint } = plan;
  return await applyChanges(channel, changes, { force: isForced, acceptRisk, yes, fingerprint })
    .catch((error) => {
      const stopped = detailOf(error, "plan") as ChangePlan | undefined;
      if (stopped === undefined) throw error;
      const written = new Set(detailOf(error, "written") as number[]);
      printOutcomes(stopped.resources.filter((_, index) => written.has(index)));
      throw refusalOf(stopped) === undefined ? error : withForceHint(error, stopped);
    });
}

async function applyFiles(
  channel: Channel,
  changes: readonly Change[],
  options: ApplyOptions,
): Promise<void> {
  const approved = new Set<string>();
  const plan = await whileOutdated(() => writeFiles(channel, changes, approved, options));
  printOutcomes(plan.resources);
  warnOfRisks(plan);
  for (const { ref, text, isWarning } of plan.preview?.actions ?? []) {
    // These warnings point to mistakes in the files; the others describe the rollout.
    const isAboutFile = [ConfigPatch, KubernetesManifestGroup, ExtensionsConfiguration].some((
      { type },
    ) => type === ref?.type);
    if (isWarning && isAboutFile) console.error(`batuta: warning: ${text}`);
  }
}
