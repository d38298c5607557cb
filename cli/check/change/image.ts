// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the server's image check for an upgrade that keeps a node's schematic and factory. @module */

import { takesImageArguments } from "../../../controllers/config/image/running_image.ts";
import { findImageRisks } from "../../../controllers/safety/risk/image.ts";
import { installArgsOf } from "../../../controllers/config/image/install_arguments.ts";
import { splitArguments } from "../../../resources/talos/upgrade_rules.ts";
import { installerOf } from "../../../talos/config/adoption/findings.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { installerTemplateOf } from "../../ctl/adoption/settings.ts";
import { type CheckLine, lineOf, NEEDS_ADMIN, notChecked } from "../report.ts";
import type { LiveNode } from "../live_cluster.ts";

/** The risks are only warnings, because the user may choose another installer. */
export function reportImageRisks(node: LiveNode, config: string, version: string): CheckLine[] {
  const { image, talosVersion: talos, platform = "", cmdline = "" } = node;
  if (config === "") {
    return [notChecked("the upgrade's pre-checks and the risks of the new image", NEEDS_ADMIN)];
  }
  const [installer] = installerTemplateOf({ image, config });
  return findImageRisks({
    running: {
      ...image,
      talos,
      platform,
      cmdline: splitArguments([cmdline]),
      isInstalled: node.systemDisk !== "",
      isSigned: node.isSigned,
      // The architecture matters only if the former installer is unknown.
      arch: "",
      factory: "",
    },
    version,
    factory: installer === undefined ? "an image factory" : undefined,
    installer,
    // Older factories do not put the text into the image.
    schematic: image.schematic !== "" && image.text === "" ? undefined : { text: image.text },
    formerInstaller: installerOf(parseDocuments(config)),
    takesArgs: takesImageArguments(image.bootsUki, config, { spec: { version: talos } }),
    installArgs: installArgsOf(config),
    isMoved: false,
    isExtensionChoice: false,
    hasOwnImage: false,
    updatesJoinUrl: false,
    isSealed: () => false,
    bypassesProxy: false,
    assumesJoinUrl: false,
    servedUrls: [],
  }).map(({ reason, advice }) =>
    lineOf(
      "warning",
      reason,
      `Use an installer without this risk. With a Batuta server, ${advice}.`,
    )
  );
}
