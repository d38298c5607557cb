// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { roleOf } from "./roles.ts";

Deno.test("the command line selects the role, whatever the file is called", () => {
  const expected = {
    "batuta": "overview",
    "batuta --help": "overview",
    "batuta help lab": "program",
    "batutactl --help": "ctl",
    "soulctl": "program",
    "batuta lab": "program",
    "batuta serve --config x": "serve",
    "./batuta-1.0.0-linux-arm64 ctl apply -f x": "ctl",
    "batuta ctlx": "program",
    "/usr/bin/batutactl get x": "ctl",
    "C:\\bin\\batutactl.exe get x": "ctl",
    "mybatutactl serve": "serve",
    "batuta soul apply": "agent",
    "/usr/bin/soul apply": "agent",
    "soulctl soul apply": "agent",
    "batuta soul apply --help": "soul",
    "soul run": "soul",
    "keeper run": "keeper",
    "soul-lint ctl": "program",
  };
  const actual = Object.keys(expected).map((line) => {
    const [argv0 = "", ...typed] = line.split(" ");
    return [line, roleOf(argv0, typed)];
  });
  deepStrictEqual(Object.fromEntries(actual), expected);
});
