// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl talos-release`: opts into the next minor version of Talos, or out of it. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { commandGroup, serverCommand } from "./options.ts";

const HOW_TO_LIST = '"batuta ctl get talosversions" lists the offered versions.';
const VERSION = "minor version of Talos, such as 1.16";

/** The command `talos-release`. */
export function talosReleaseCommand(): CommandUnknownOpts {
  const load = () => import("./talos_offer.ts");
  return commandGroup("talos-release", "let clusters use the next, untested Talos version", [
    serverCommand("offer", "offer the image factory's releases of the next minor version")
      .argument("<version>", VERSION)
      .action(async (version, options) => await (await load()).offerTalos(version, options)),
    serverCommand("withdraw", "stop offering that version; clusters that run it are not changed")
      .argument("<version>", VERSION)
      .action(async (version, options) => await (await load()).withdrawTalos(version, options)),
  ]).addHelpText("after", `\n${HOW_TO_LIST}`).showHelpAfterError(HOW_TO_LIST);
}
