// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine readmit`. @module */

import { isIP } from "node:net";
import { CodedError } from "../../../lib/base/errors.ts";
import { createResource, findResource } from "../../../lib/cosi/typed.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import {
  ANNOTATION_READMIT_FROM,
  ANNOTATION_READMIT_FROM_DISK,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineReadmission, MachineRevocation } from "../../../resources/link/admission.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readHostNames, resolveMachine } from "./name.ts";
import { confirm, type ConfirmOptions, willAsk } from "../confirm.ts";
import { withMachine } from "./operations.ts";
import { findIdentityDoubt } from "../../../resources/link/identity.ts";
import { readSeconds } from "../usage.ts";
import { planDryRun, writeOf } from "../plan/dry_run.ts";
import { deleteChange } from "../plan/change_set.ts";

interface ReadmitOptions extends ConnectOptions, ConfirmOptions {
  readonly as?: string;
  readonly dryRun?: boolean;
  readonly for: string;
  readonly from?: string;
  readonly bootFromDisk?: boolean;
}

/** Shows the plan for a member's new hardware, and confirms it. */
function readmitAs(word: string, as: string, options: ReadmitOptions): Promise<void> {
  return withMachine(word, options, async ({ state, operations, machine }) => {
    const request = { machine, uuid: await resolveMachine(state, as) };
    const name = (await readHostNames(state, [machine])).withUuid(machine);
    const print = (title: string, effects: readonly string[]): void =>
      console.log([title, ...effects.map((effect) => `  ${effect}`)].join("\n"));
    const { effects } = await operations.readmitAs({ ...request, dryRun: true });
    if (options.dryRun) return print(`machine ${name} would be readmitted:`, effects);
    if (!options.yes && !willAsk(options)) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot readmit machine "${word}" without confirmation: ${
          effects.join("; ")
        }; add --yes to confirm`,
      );
    }
    await confirm({ effects, question: `Readmit machine ${name} as ${request.uuid}?` }, options);
    const done = await operations.readmitAs(request);
    print(
      `machine ${name} is readmitted, and connects within two minutes`,
      willAsk(options) ? [] : done.effects,
    );
  });
}

/** Allows the next machine with this UUID to join once without its node token. */
export async function runMachineReadmit(word: string, options: ReadmitOptions): Promise<void> {
  if (options.as !== undefined) return await readmitAs(word, options.as, options);
  const seconds = Math.floor(readSeconds("--for", options.for, "1h"));
  const from = options.from?.trim();
  if (from !== undefined && isIP(from) === 0) {
    throw usageError(`--from must be an IP address such as 192.0.2.7: got "${from}"`);
  }
  await withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    const spec = { validFor: { seconds: BigInt(seconds) } };
    const annotations = {
      ...from !== undefined && { [ANNOTATION_READMIT_FROM]: from },
      ...options.bootFromDisk && { [ANNOTATION_READMIT_FROM_DISK]: "" },
    };
    const revocation = await findResource(state, MachineRevocation, id);
    if (options.dryRun) {
      const changes = [
        ...revocation ? [deleteChange(revocation.metadata)] : [],
        writeOf(MachineReadmission, id, { spec, annotations }),
      ];
      const action = `let the next machine with UUID ${id} join once within ${options.for}`;
      return await planDryRun(channel, changes, action, revocation && ["it is no longer revoked"]);
    }
    if (revocation !== undefined) {
      await state.teardownAndDestroy(refOf(MachineRevocation, id));
      console.log(
        `machine ${
          (await readHostNames(state, [id])).withUuid(id)
        } is no longer revoked; reboot it, so that it creates a new WireGuard key`,
      );
    }
    const link = await findResource(state, Link, id);
    const ref = refOf(MachineReadmission, id);
    // An existing readmission would expire earlier than requested.
    if (await findResource(state, MachineReadmission, id) !== undefined) {
      await state.teardownAndDestroy(ref);
    }
    await createResource(state, MachineReadmission, id, { spec, annotations });
    console.log(`the next machine with UUID ${id} can join once within ${options.for}`);
    if (link === undefined) {
      console.log(
        "this UUID is not registered (it has no Link), so the machine joins as a new machine",
      );
      if (from === undefined) {
        console.error(
          "batuta: any machine that reports this UUID can now join; use --from to allow only one IP address",
        );
      }
    }
    const doubt = findIdentityDoubt(link);
    if (doubt !== undefined) {
      console.error(`batuta: this does not admit a machine with its disk: ${doubt.message}`);
    }
    if (link?.spec.connected) {
      console.log("a machine with this UUID is connected; no other is admitted while it responds");
    }
  });
}
