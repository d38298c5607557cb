// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import {
  MachineStatusSpec_PowerState as Power,
  MachineStatusSpecSchema as Schema,
} from "../../../proto/gen/omni/specs_pb.ts";
import { partialDecoder } from "./partial_decoder.ts";

Deno.test("partialDecoder() returns the named fields, and defaults for the others", () => {
  const decode = partialDecoder(Schema, {
    cluster: "word",
    connected: true,
    powerState: true,
    network: { hostname: true, addresses: true },
  });
  const network = { hostname: "größe", addresses: ["10.0.0.1/8", "", "::1/128"] };
  const wanted = { cluster: "prod", connected: true, powerState: Power.OFF, network };
  const whole = create(Schema, {
    ...wanted,
    lastError: "skipped",
    hardware: { arch: "amd64" },
    network: { ...network, networkLinks: [{ linuxName: "eth0" }] },
  });
  for (let round = 0; round < 2; round++) {
    deepStrictEqual(decode(toBinary(Schema, whole)), create(Schema, wanted));
  }
  deepStrictEqual(decode(new Uint8Array()), create(Schema));
  throws(() => decode(toBinary(Schema, whole).subarray(0, 5)), /truncated/);
});

Deno.test("partialDecoder() refuses a field of a type that it cannot decode", () => {
  throws(() => partialDecoder(Schema, { network: { networkLinks: true } }), /"networkLinks"/);
});
