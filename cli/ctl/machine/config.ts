// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine config`: the Talos configuration that a machine has, without its secrets. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { redactUrlPasswords } from "../../../lib/base/redact.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import type { OutputOptions } from "../output/formats.ts";
import { print } from "../output/print.ts";
import { resolveMachine } from "./name.ts";

/** Prints the configuration that was last applied, and says if another one is pending. */
export async function runMachineConfig(
  word: string,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  await withState(options, async (state) => {
    const id = await resolveMachine(state, word);
    const [member, applied] = await Promise.all([
      findResource(state, ClusterMachineStatus, id),
      findResource(state, ClusterMachineConfigStatus, id),
    ]);
    const config = redactUrlPasswords(applied?.spec.redactedCurrentMachineConfig ?? "");
    if (!config) {
      const reason = member === undefined
        ? "it is not in a cluster"
        : `it has none yet; see "${ctl("explain", word)}"`;
      throw new CodedError("notFound", `Cannot show the configuration of "${word}": ${reason}`);
    }
    const pending = member?.spec.configUpToDate === false;
    print(options.output, { machine: id, pending, config }, () => config);
    if (pending) {
      console.error(`batuta: a change is pending; see "${ctl("machine", "diff", word)}"`);
    }
  });
}
