// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { NethelpersLinkType } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { LinkStatusSpecSchema } from "../../../proto/gen/talos/resource/network_pb.ts";
import { fingerprintOf, isFingerprintOf, physicalMacAddresses } from "./hardware.ts";

function ether(address: string, more: { kind?: string; permanent?: string } = {}) {
  return create(LinkStatusSpecSchema, {
    type: NethelpersLinkType.LINK_ETHER,
    kind: more.kind ?? "",
    hardwareAddr: Uint8Array.fromHex(address),
    permanentAddr: Uint8Array.fromHex(more.permanent ?? ""),
  });
}

const [A, B] = ["525400000001", "525400000002"];

Deno.test("physicalMacAddresses() lists the permanent addresses of physical links, in a stable order", () => {
  const bridge = ether("525400000003", { kind: "bridge" });
  deepStrictEqual(physicalMacAddresses([ether(B), bridge, ether(A)]), [A, B]);
  // In a bond all members show the address of the first.
  deepStrictEqual(physicalMacAddresses([ether(A, { permanent: A }), ether(A, { permanent: B })]), [
    A,
    B,
  ]);
  deepStrictEqual(physicalMacAddresses([ether("000000000000")]), []);
});

Deno.test("fingerprintOf() is the SHA-256 of the concatenated address bytes", () => {
  // printf '\x52\x54\x00\x00\x00\x01\x52\x54\x00\x00\x00\x02' | sha256sum
  strictEqual(
    fingerprintOf([A, B]),
    "851b6b72d3a7f4c0fbc841bf69c4a1cc5607418f7e0bbe6f6e604c1828bf3a91",
  );
  strictEqual(fingerprintOf([]), "");
});

Deno.test("isFingerprintOf() accepts fingerprints of earlier releases", () => {
  // printf '52:54:00:00:00:01\n52:54:00:00:00:02' | sha256sum
  const former = "c8ab7f65aedaf918bdd38b8c617b8ea7b2a81913ab23caa9eaea590833664348";
  strictEqual(isFingerprintOf(former, [A, B]), true);
  strictEqual(isFingerprintOf(fingerprintOf([A, B]), [A, B]), true);
  strictEqual(isFingerprintOf(former, [A]), false);
  strictEqual(isFingerprintOf("", []), false);
});
