// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl site` and `batuta ctl netboot`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import {
  acceptRiskOption,
  commandGroup,
  dryRunOption,
  readingCommand,
  serverCommand,
  yesOption,
} from "../options.ts";
import { outputOption } from "../output/formats.ts";
import { withWaveOptions } from "../wave_options.ts";

/** The command `site`. */
export function siteCommand(): CommandUnknownOpts {
  const load = () => import("./site.ts");
  return commandGroup("site", "roll out the site's CA bundle, mirrors, time servers and proxy", [
    serverCommand("status", "show which revision of the site settings each cluster uses")
      .addOption(outputOption())
      .action(async (options) => (await load()).runStatus(options)),
    withWaveOptions(
      serverCommand("apply", "preview the site settings on clusters, and start their rollout")
        .argument("[cluster...]", "cluster names; with an option of waves, they change in stages")
        .option("-l, --selector <selector>", "change the clusters whose labels match, in stages")
        .option("--revision <number>", 'an earlier revision, or "none" (default: the current one)'),
    )
      .addOption(dryRunOption())
      .addOption(acceptRiskOption())
      .addOption(yesOption())
      .action(async (clusters, options) => (await load()).runApply(clusters, options)),
  ]);
}

/** The command `netboot`. */
export function netbootCommand(): CommandUnknownOpts {
  return commandGroup("netboot", "boot machines from the network", [
    readingCommand("dnsmasq", "print a dnsmasq configuration that works beside your DHCP server")
      .option("--tftp-root <path>", "directory with the iPXE programs", "/usr/lib/ipxe")
      .action(async (options) => (await import("./dnsmasq.ts")).runDnsmasq(options)),
  ]);
}
