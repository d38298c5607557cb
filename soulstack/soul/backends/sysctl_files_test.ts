// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { openFolder } from "../testing.ts";
import { readLaterAssignments } from "./sysctl_files.ts";

Deno.test("the last file that sets a key is found, in the order of sysctl.d", async () => {
  using root = openFolder();
  await root.sh(String.raw`mkdir -p etc/sysctl.d usr/lib/sysctl.d etc/ufw
    echo k.earlier=1 >etc/sysctl.d/10-a.conf
    echo k.ignored=1 >etc/sysctl.d/90-a.conf.bak
    echo k.masked=1 >usr/lib/sysctl.d/70-a.conf; ln -s /dev/null etc/sysctl.d/70-a.conf
    echo k.twice=1 >etc/sysctl.d/80-a.conf; echo k.twice=2 >usr/lib/sysctl.d/81-a.conf
    printf '#k.comment=1\r\n -k/eth0.1/x = 3 4\r\n' >etc/sysctl.conf
    echo k/ufw=1 >etc/ufw/sysctl.conf`);
  const find = (key: string) => readLaterAssignments("60-own.conf", root.at(""))(`k.${key}`);
  deepStrictEqual(["earlier", "ignored", "masked", "comment", "ufw"].filter(find), []);
  deepStrictEqual(find("twice"), { file: root.at("usr/lib/sysctl.d/81-a.conf"), value: "2" });
  deepStrictEqual(find("eth0/1.x"), { file: root.at("etc/sysctl.conf"), value: "3 4" });
  await root.sh("echo ENABLED=yes >etc/ufw/ufw.conf");
  deepStrictEqual(find("ufw")?.value, "1");
});
