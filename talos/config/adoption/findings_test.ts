// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { loadConfig } from "../config_load.ts";
import { findBootConfig, findDisabledIpv6 } from "./findings.ts";

Deno.test("findBootConfig() warns of user data and talos.config, without the URL", () => {
  match(findBootConfig({ platform: "nocloud" }).join(), /user data of platform nocloud/);
  const [note = ""] = findBootConfig({
    platform: "metal",
    cmdline: "a talos.config=https://u:p@h",
  });
  match(note, /^if the kernel argument talos.config has [^@]*$/);
  for (const cmdline of ["", "talos.config=none", "talos.config.early=abc"]) {
    deepStrictEqual(findBootConfig({ platform: "metal", cmdline }), []);
  }
});

Deno.test("findDisabledIpv6() names the setting that the tunnel's interface would get", () => {
  const sysctls = (values: Record<string, number>): string =>
    JSON.stringify(Object.fromEntries(
      Object.entries(values).map(([name, value]) => [
        `net.ipv6.conf.${name}.disable_ipv6`,
        String(value),
      ]),
    ));
  const main = (values: Record<string, number> = {}): string =>
    `version: v1alpha1\nmachine: {type: worker, sysctls: ${sysctls(values)}}\n`;
  const document = `---\napiVersion: v1alpha1\nkind: SysctlConfig\nparams: `;
  const cases: [config: string, cmdline: string, named: string][] = [
    [main(), "a=1 ipv6.disable=0", ""],
    [main({ eth0: 1 }), "", ""],
    [main({ all: 1, default: 0 }), "", ""],
    [main({ all: 1, siderolink: 0 }), "", ""],
    [main({ default: 0 }), "ipv6.disable_ipv6=1", ""],
    [main({ all: 1 }) + document + sysctls({ all: 0 }), "", ""],
    [main({ all: 1 }), "", "the sysctl net.ipv6.conf.all.disable_ipv6"],
    [
      main() + document + sysctls({ default: 1 }),
      "",
      "the sysctl net.ipv6.conf.default.disable_ipv6",
    ],
    [
      main({ all: 1 }).replace("net.ipv6.conf.all.", "net/ipv6/conf/all/"),
      "",
      "the sysctl net.ipv6.conf.all.disable_ipv6",
    ],
    [main({ all: 0 }), "a=1 ipv6.disable=1", "the kernel argument ipv6.disable=1"],
    [main(), "ipv6.disable_ipv6=1", "the kernel argument ipv6.disable_ipv6=1"],
  ];
  for (const [config, cmdline, named] of cases) {
    const found = findDisabledIpv6({ model: loadConfig(config), cmdline }).join();
    deepStrictEqual(found.split(" turns IPv6 off")[0], named, config + cmdline);
  }
});
