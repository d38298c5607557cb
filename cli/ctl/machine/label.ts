// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine label`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { createResource, findResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineLabel, MachineStatus } from "../../../resources/machine/machine.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readHostNames, resolveMachine } from "./name.ts";
import { confirmWrite } from "../plan/ask.ts";
import { printLabels, readLabelEdits } from "../labels.ts";
import { type OutputOptions, requireText } from "../output/formats.ts";
import { type DryRunOptions, planDryRun, writeOf } from "../plan/dry_run.ts";

/** Sets and removes labels and keeps the others. Without edits, prints all labels. */
export async function runMachineLabel(
  word: string,
  words: readonly string[],
  options: ConnectOptions & ConfirmOptions & OutputOptions & DryRunOptions,
): Promise<void> {
  const edits = readLabelEdits(words);
  if (edits.size > 0) requireText(options.output, "the labels");
  await withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    const shown = (await findResource(state, MachineStatus, id))?.metadata.labels;
    if (shown === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot find machine "${word}": it has not joined this server`,
      );
    }
    if (edits.size === 0) return printLabels(options.output, shown);
    const isChanged = await retryOnConflict(async () => {
      const stored = await findResource(state, MachineLabel, id);
      const before = stored?.metadata.labels ?? {};
      const next = new Map(Object.entries(before));
      for (const [key, value] of edits) {
        if (value !== undefined) next.set(key, value);
        else if (!next.delete(key) && Object.hasOwn(shown, key)) {
          throw new CodedError(
            "failedPrecondition",
            `Cannot remove label "${key}" of machine "${word}": the server, or the machine's image, join token or provider sets it`,
          );
        }
      }
      const content = { spec: {}, labels: Object.fromEntries(next) };
      if (options.dryRun) {
        await planDryRun(
          channel,
          [writeOf(MachineLabel, id, content)],
          `label machine ${word}`,
          words,
        );
        return false;
      }
      if (sameRecord(before, content.labels)) return false;
      // A machine class may take the machine, which overwrites its disk.
      await confirmWrite(channel, MachineLabel, id, content, `Label machine ${word}?`, options);
      if (stored === undefined) await createResource(state, MachineLabel, id, content);
      else await replaceResource(state, MachineLabel, stored, content);
      return true;
    });
    if (options.dryRun) return;
    const name = (await readHostNames(state, [id])).inText(id);
    console.log(`labels of machine ${name} ${isChanged ? "updated" : "unchanged"}`);
    if (!(LABEL_CLUSTER in shown)) return;
    console.error(
      `batuta: this labels no Kubernetes Node; for that, run "${
        ctl("machine", "set", name, "--node-label", words.join())
      }"`,
    );
  });
}
