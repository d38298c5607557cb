// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl netboot dnsmasq`: prints the configuration of a proxy DHCP server. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { describeIpv4Subnet } from "../../../lib/lang/ip.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { Site, SITE_ID } from "../../../resources/site/site.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";

/** The iPXE program for each client architecture, by dnsmasq's name for it. */
const PROGRAMS = [
  ["x86PC", "undionly.kpxe"],
  ["BC_EFI", "ipxe.efi"],
  ["x86-64_EFI", "ipxe.efi"],
  ["ARM64_EFI", "ipxe-arm64.efi"],
] as const;

function rangeOf(subnet: string): string {
  const { network, mask } = describeIpv4Subnet(subnet);
  return `dhcp-range=${network},proxy,${mask}`;
}

/**
 * Makes the configuration. Firmware first loads iPXE over TFTP, and iPXE then gets the script's URL.
 *
 * @throws CodedError `failedPrecondition` without an IPv4 network.
 */
export function dnsmasqConfig(url: string, networks: readonly string[], tftpRoot: string): string {
  const ranges = networks.filter((network) => !network.includes(":")).map(rangeOf);
  if (ranges.length === 0) {
    throw new CodedError(
      "failedPrecondition",
      "Cannot configure dnsmasq: proxy DHCP needs an IPv4 network in netboot.allowedNetworks",
    );
  }
  return [
    "# Proxy DHCP for network boot. It assigns no addresses and answers no DNS queries.",
    "port=0",
    ...ranges,
    "enable-tftp",
    `tftp-root=${tftpRoot}`,
    "dhcp-userclass=set:ipxe,iPXE",
    'pxe-prompt="Batuta",0',
    ...PROGRAMS.map(([client, file]) => `pxe-service=tag:!ipxe,${client},"iPXE",${file}`),
    ...PROGRAMS.map(([client]) => `pxe-service=tag:ipxe,${client},"Batuta",${url}`),
    `dhcp-boot=tag:ipxe,${url}`,
    "",
  ].join("\n");
}

/** Prints the configuration for the server's network boot settings. */
export function runDnsmasq(
  options: ConnectOptions & OutputOptions & { readonly tftpRoot: string },
): Promise<void> {
  if (!/^\/[^\p{Cc}",#]*$/u.test(options.tftpRoot)) {
    throw usageError('--tftp-root must be an absolute path without quotes, "," or "#"');
  }
  return withState(options, async (state) => {
    const site = (await findResource(state, Site, SITE_ID))?.spec;
    if (!site?.netbootUrl) {
      throw new CodedError(
        "failedPrecondition",
        "Network boot is off: set netboot.enabled in the server's configuration, and restart it",
      );
    }
    const config = dnsmasqConfig(site.netbootUrl, site.netbootNetworks, options.tftpRoot);
    print(options.output, { config }, () => config);
  });
}
