// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a destiny with one role to this machine, with the real `soulctl` and ansible-core. @module */

import { strictEqual } from "node:assert/strict";
import { findCollection } from "../../soulstack/keeper/sources/ansible.ts";
import { unlessAbsent } from "../../soulstack/soul/host/disk.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";

export const NEEDS_ANSIBLE = { ignore: findCollection("ansible.builtin") === undefined };

export interface RoleSite extends Disposable {
  at(name: string): string;
  /** Returns the text of a file, which is empty if the file does not exist. */
  read(name: string): string;
  start(vars: object, ...flags: string[]): Deno.ChildProcess;
  /** Checks the exit code, and returns the output. */
  apply(code: number, vars: object, ...flags: string[]): Promise<string>;
}

/**
 * The role `web` is applied `times` in a run, and gets the site's folder as `web_root`. `vault:a/b#c`
 * is a secret with Jinja in it.
 */
export function openRoleSite(files: Readonly<Record<string, string>>, times = 1): RoleSite {
  const folder = openFolder();
  const root = folder.at(".");
  writeFiles(root, { secrets: "a/b: {c: 'marked-{{ 6 * 7 }}'}", "part/destiny.yml": "name: part" });
  writeFiles(folder.at("part"), files);
  const start: RoleSite["start"] = (vars, ...flags) => {
    const params = { name: "web", vars: { web_root: root, ...vars } };
    writeFiles(root, {
      "part/tasks/main.yml": JSON.stringify(
        Array(times).fill({ module: "core.ansible.role", params }),
      ),
    });
    const [program = "", ...args] = [
      ...BATUTA,
      "soulctl",
      "apply",
      "part",
      "--secrets=secrets",
      ...flags,
    ];
    const env = {
      SOUL_PLUGIN_CACHE: folder.at("cache"),
      PYTHONUSERBASE: folder.at("python"),
      XDG_STATE_HOME: folder.at("state"),
      ANSIBLE_COLLECTIONS_PATH: root,
      PYTHONPATH: [folder.at("packages"), Deno.env.get("PYTHONPATH") ?? []].flat().join(":"),
    };
    return new Deno.Command(program, {
      args,
      cwd: root,
      env,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
  };
  return {
    at: folder.at,
    read: (name) => unlessAbsent(() => Deno.readTextFileSync(folder.at(name))) ?? "",
    start,
    async apply(expected, vars, ...flags) {
      const { code, stdout, stderr } = await start(vars, ...flags).output();
      const said = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
      strictEqual(code, expected, said);
      return said;
    },
    [Symbol.dispose]: () => folder[Symbol.dispose](),
  };
}
