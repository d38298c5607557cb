// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, throws } from "node:assert";
import { dirname, join } from "node:path";
import { readInventory } from "./inventory_files.ts";

Deno.test("readInventory() reads a folder with host_vars and group_vars, and detects formats", () => {
  const folder = Deno.makeTempDirSync();
  try {
    const files = {
      "1-hosts": "\ufeff[web]\r\na\r\n",
      "2-more": "# YAML\nweb:\n  hosts:\n    b:\n",
      "README.md": "[not an inventory]",
      "group_vars/all.yml": "zone: eu\nport: 1",
      "group_vars/web/1.yaml": "port: 2",
      "group_vars/web/2": "port: 3",
      "group_vars/web/vault.yml": "$ANSIBLE_VAULT;1.1;AES256\n00",
      "host_vars/b.json": '{"port": 4}',
      ".script": "#!/bin/sh\n",
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.mkdirSync(dirname(join(folder, name)), { recursive: true });
      Deno.writeTextFileSync(join(folder, name), text);
    }
    const warnings: string[] = [];
    const read = (name: string) =>
      readInventory([join(folder, name)], (text) => warnings.push(text)).hosts.map((
        { name, groups, vars },
      ) => ({ name, groups, vars }));
    const a = { name: "a", groups: ["web"], vars: { zone: "eu", port: 3n } };
    deepStrictEqual(read("."), [a, { ...a, name: "b", vars: { zone: "eu", port: 4n } }]);
    deepStrictEqual(read("1-hosts"), [a]);
    match(warnings[0] ?? "", /vault.yml" is left out/);
    throws(() => read(".script"), /is a script/);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});
