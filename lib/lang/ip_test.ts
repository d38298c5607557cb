// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { canonicalAddress, canonicalPrefix, formatIp, parsePeerIp, subnetContains } from "./ip.ts";

Deno.test("canonicalAddress() and canonicalPrefix() refuse the lax forms that Talos refuses", () => {
  const addresses =
    "1 1.2.3 010.0.0.1 0x7f.0.0.1 1.2.3.4. 1.2.3.4%a ::1% 00001:: ::ffff:01.2.3.4 " +
    "1:2:3:4:5:6:7::8 1::2::3 [::1]";
  for (const text of addresses.split(" ")) strictEqual(canonicalAddress(text), undefined, text);
  for (const text of ["10.0.0.0/08", "10.0.0.0/33", "10/8", "::/129", "fe80::%a/64", "::1"]) {
    strictEqual(canonicalPrefix(text), undefined, text);
  }
  strictEqual(canonicalAddress("::1.2.3.4"), "::102:304");
  strictEqual(canonicalAddress("::FFFF:102:304"), "::ffff:1.2.3.4");
  strictEqual(canonicalAddress("FE80:0::1%br-0.1"), "fe80::1%br-0.1");
  strictEqual(canonicalPrefix("2001:DB8:0::1/64"), "2001:db8::1/64");
  strictEqual(String(parsePeerIp("::ffff:1.2.3.4")), "1.2.3.4");
});

Deno.test("formatIp() shortens every pattern of zero groups as the URL parser does", () => {
  for (let pattern = 0; pattern < 256; pattern++) {
    const groups = Array.from({ length: 8 }, (_, at) => pattern >> at & 1);
    const text = formatIp(Uint8Array.from(groups.flatMap((group) => [0, group])));
    strictEqual(`[${text}]`, new URL(`http://[${groups.join(":")}]`).hostname);
  }
});

Deno.test("subnetContains() takes addresses and subnets of the same family", () => {
  for (const text of ["10.1.2.3", "10.1.0.0/16"]) {
    strictEqual(subnetContains("10.0.0.1/8", text), true);
  }
  for (const text of ["11.0.0.0", "10.0.0.0/7", "::ffff:10.0.0.1", "host"]) {
    strictEqual(subnetContains("10.0.0.0/8", text), false, text);
  }
});
