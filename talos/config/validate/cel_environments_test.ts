// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { celProblem } from "../../../lib/lang/cel/check.ts";
import { CEL_ENVIRONMENTS } from "./cel_environments.ts";

type Place = keyof typeof CEL_ENVIRONMENTS;

const TAKEN: readonly (readonly [place: Place, expression: string])[] = [
  ["disk", "disk.size > 5u * GiB && !system_disk && glob('*nvme*', disk.dev_path)"],
  ["disk", "disk.symlinks.exists(s, s.startsWith('/dev/disk/by-id/')) || 'a' in disk.symlinks"],
  ["disk", "type(disk.size) == uint && double(disk.size) > 1e9"],
  ["volume", "volume.partition_label == 'DATA' && disk.serial != ''"],
  ["member", "volume_id == 'r-lvmdata' && !system_disk"],
  ["link", "glob('00:1a:*', mac(link.permanent_addr)) && link.mtu >= 1500u"],
  ["oomTrigger", "multiply_qos_vectors(d_qos_memory_full_total, {System: 8.0}) > 0.0"],
  ["oomRanking", "{Besteffort: 1.0}[class] * double(memory_current.orValue(0u))"],
];

for (const [place, expression] of TAKEN) {
  Deno.test(`celProblem() accepts ${expression}`, () => {
    assert.equal(celProblem(expression, CEL_ENVIRONMENTS[place]), undefined);
  });
}

const REFUSED: readonly (readonly [place: Place, expression: string, problem: RegExp])[] = [
  ["disk", "disk.sise > 5u", /^undefined field 'sise'; did you mean 'size'\?$/],
  ["disk", "disc.size > 5u", /^undeclared reference to 'disc'; did you mean 'disk'\?$/],
  [
    "disk",
    "disk.size > 5",
    /applied to '\(uint, int\)'; an integer used with a size needs the suffix u/,
  ],
  ["disk", "disk.size", /^expression output type is uint, expected bool$/],
  ["disk", "disk.rotational == 'no'", /found no matching overload for '_==_'/],
  ["disk", "disk.symlinks.exists(s, s == 1)", /found no matching overload/],
  ["disk", "glob(disk.model)", /found no matching overload for 'glob'/],
  ["disk", "volume.name == 'a'", /undeclared reference to 'volume'/],
  ["disk", "disk.size >", /<input>:1/],
  ["volume", "volume_id == 'a'", /undeclared reference to 'volume_id'/],
  ["link", "link.type", /output type is int/],
  ["oomRanking", "1", /output type is int, expected double/],
];

for (const [place, expression, problem] of REFUSED) {
  Deno.test(`celProblem() refuses ${expression}`, () => {
    assert.match(celProblem(expression, CEL_ENVIRONMENTS[place]) ?? "", problem);
  });
}
