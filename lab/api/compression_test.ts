// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { MachineService } from "../../proto/gen/talos/machine_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { reach, withMachine } from "../testing_machine.ts";

const GZIP_MAGIC = Buffer.of(0x1f, 0x8b, 8);

Deno.test("a machine compresses a reply only if the request names gzip, as grpc-go does", () =>
  withMachine({}, async (server, machine) => {
    const address = await reach(machine, ({ stage }) => stage === "maintenance");
    await server.connect(address);
    const received: Uint8Array[] = [];
    const channel = createChannel({
      authority: `[${address}]:50000`,
      dial: async () => {
        const stream = await wrapTlsClient(await server.dial(address, 50000), { insecure: true });
        return {
          read: async (buffer) => {
            const count = await stream.read(buffer);
            received.push(Uint8Array.from(buffer.subarray(0, count ?? 0)));
            return count;
          },
          write: (data) => stream.write(data),
          closeWrite: () => stream.closeWrite(),
          close: () => stream.close(),
        };
      },
    });
    try {
      for (const compress of [false, true, false]) {
        const { messages } = await createClient(MachineService, channel).version({}, { compress });
        assert.match(messages[0]?.version?.tag ?? "", /^v1\./);
        assert.equal(Buffer.concat(received.splice(0)).includes(GZIP_MAGIC), compress);
      }
    } finally {
      channel.close();
    }
  }));
