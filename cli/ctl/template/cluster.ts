// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl template status` and `delete`, which need only the name of the cluster. @module */

import { formatError } from "../../../lib/base/errors.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { planDeletion } from "../../../resources/templates/change_set.ts";
import { readExisting } from "../../../resources/templates/existing.ts";
import { faultsOf } from "../../../resources/templates/faults.ts";
import { readClusterName } from "../../../resources/templates/load.ts";
import { usageError } from "../../usage.ts";
import { followProgress } from "../cluster/progress.ts";
import { runClusterStatus, type StatusOptions } from "../cluster/status.ts";
import { withState } from "../connect.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { readTimeout } from "../usage.ts";
import { findTemplates, nameOfFile } from "./files.ts";
import type { WaitOptions } from "../wait_options.ts";

interface OneTemplate {
  readonly file: string;
}

function clusterOf({ file }: OneTemplate): string {
  const [template, another] = findTemplates({ file: [file] });
  if (template === undefined || another !== undefined) {
    throw usageError(`"${file}" has several cluster templates; name one of them`);
  }
  try {
    return readClusterName({ file: nameOfFile(template), text: template.text });
  } catch (error) {
    throw faultsOf(error).length === 0 ? error : usageError(formatError(error));
  }
}

/** Waits until the cluster of a template is ready. */
export function runTemplateStatus(
  options: OneTemplate & StatusOptions,
): Promise<void> {
  return runClusterStatus(clusterOf(options), options);
}

/** Deletes the cluster of a template. A cluster that does not exist is not an error. */
export async function runTemplateDelete(
  options: OneTemplate & ReviewOptions & WaitOptions,
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout);
  const cluster = clusterOf(options);
  await withState(options, async (state, channel) => {
    const changes = planDeletion(await readExisting(state, { cluster }));
    if (changes.length === 0) return console.log(`cluster ${cluster} does not exist`);
    if (changes.some(({ resource }) => resource.metadata.phase === "running")) {
      const question = { question: `Delete cluster ${cluster}?`, name: cluster, alwaysAsks: true };
      if (!await reviewAndApply(channel, changes.map(changeMessageOf), question, options)) return;
    }
    const waits = options.wait && !options.dryRun;
    if (waits) await followProgress({ state, channel }, cluster, { state: "deleted" }, timeoutMs);
    console.log(`cluster ${cluster} is ${waits ? "" : "being "}deleted`);
  });
}
