// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine diff`: shows the pending and applied configuration changes of a machine. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { redactUrlPasswords } from "../../../lib/base/redact.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigDiff,
  MachinePendingUpdate,
} from "../../../resources/config/machine_config.ts";
import { LABEL_MACHINE } from "../../../resources/labels.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine } from "./name.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";

function section(heading: string, diff: string): string {
  const hunks = diff.replace(/^--- a\n\+\+\+ b\n/, "");
  return `# ${oneLine(heading)}\n${hunks}`;
}

/** Prints the pending change and any drift; with `history`, the applied changes come first. */
export async function runMachineDiff(
  word: string,
  options: ConnectOptions & OutputOptions & { readonly history?: boolean },
): Promise<void> {
  await withState(options, async (state) => {
    const id = await resolveMachine(state, word);
    const own = selectionOf({ [LABEL_MACHINE]: id });
    const [status, confirmed, update, drift] = await Promise.all([
      findResource(state, ClusterMachineStatus, id),
      options.history ? findResources(state, MachineConfigDiff, own) : [],
      findResource(state, MachinePendingUpdate, id),
      findDrift(state, id),
    ]);
    if (status === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot show changes of machine "${word}": it is not in a cluster`,
      );
    }
    const history = confirmed.map(({ metadata, spec }) => ({
      confirmed: metadata.id.slice(id.length + 1),
      diff: redactUrlPasswords(spec.diff),
    }));
    const { configUpToDate, lastConfigError: error } = status.spec;
    const diff = redactUrlPasswords(update?.spec.configDiff ?? "");
    const heading = error !== ""
      ? `failed: ${error}`
      : diff !== ""
      ? "pending"
      : configUpToDate
      ? "nothing is pending"
      : "pending: a first configuration, a reboot, or a change of secrets only";
    print(
      options.output,
      { machine: id, pending: diff !== "" || !configUpToDate, error, diff, history, drift },
      () =>
        history.map((each) => section(`confirmed ${each.confirmed}`, each.diff)).join("") +
        section(heading, diff) +
        (drift
          ? section(`drift: another tool has changed ${listedNames(drift.settings)}`, drift.diff)
          : ""),
    );
  });
}

/** The diff omits the settings that the server cannot show, such as secrets. */
async function findDrift(
  state: State,
  id: string,
): Promise<{ settings: string[]; diff: string } | undefined> {
  const status = await findResource(state, ClusterMachineConfigStatus, id);
  if (status?.spec.drift === undefined) return undefined;
  const { drift: { settings, applied }, redactedCurrentMachineConfig: running } = status.spec;
  const { diffWithHeader } = await import("../../../talos/config/diff.ts");
  return { settings, diff: redactUrlPasswords(diffWithHeader(applied, running)) };
}
