// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends a machine's events and kernel log to the endpoints in its configuration or kernel
 * arguments.
 *
 * @module
 */

import { backoffMs } from "../../lib/base/retry.ts";
import { EventSinkService } from "../../proto/gen/siderolink/events_pb.ts";
import { MachineStatusEventSchema } from "../../proto/gen/talos/machine_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import type { Boot } from "../boot/boot.ts";
import { dialFrom } from "../network/join.ts";
import { formatHostPort, type HostPort } from "../../lib/lang/host_port.ts";
import { sendKernelLog } from "./kernel_log.ts";

/** A node retries an event after 1 to 30 seconds. */
const BACKOFF = { initialMs: 1_000, maximumMs: 30_000 };

const STATUS_EVENT = MachineStatusEventSchema.typeName;

const PUBLISH_TIMEOUT_MS = 10_000;

/** Sends events one at a time until power-off, and repeats each until it is acknowledged. */
export async function sendEvents(boot: Boot): Promise<void> {
  const { core, signal } = boot;
  for (let failures = 0; !signal.aborted;) {
    const sink = await targetOf(boot, () => boot.config?.server.eventSink ?? boot.server.eventSink);
    const channel = createChannel({
      dial: (dialSignal) => dialFrom(boot, sink, dialSignal),
      authority: formatHostPort(sink),
    });
    try {
      const client = createClient(EventSinkService, channel);
      for (;;) {
        const event = await boot.events.next(signal);
        const isLost = core.quirks.losesStatusEvents && event.data?.typeUrl.endsWith(STATUS_EVENT);
        if (!isLost) await client.publish(event, { timeoutMs: PUBLISH_TIMEOUT_MS, signal });
        boot.events.acknowledge(event.id);
        failures = 0;
      }
    } catch {
      // The sink is unreachable. Like Talos, retry without logging.
      await core.clock.sleep(backoffMs(++failures, BACKOFF), signal);
    } finally {
      channel.close();
    }
  }
}

/** Sends the kernel log until power-off. */
export async function sendKernelLines(boot: Boot): Promise<void> {
  const { core, signal } = boot;
  const receiver = await targetOf(
    boot,
    () => boot.config?.server.kernelLog ?? boot.server.kernelLog,
  );
  // Yield first: the tunnel's peer is added just after the tunnel appears, and a failed dial costs
  // a second.
  await core.clock.sleep(0, signal);
  await sendKernelLog({
    log: boot.kernelLog,
    dial: (dialSignal) => dialFrom(boot, receiver, dialSignal),
    clock: core.clock,
    signal,
  });
}

/** Waits for the tunnel and for a target. */
async function targetOf(boot: Boot, find: () => HostPort | undefined): Promise<HostPort> {
  await boot.core.changed.until(
    () => boot.tunnel !== undefined && find() !== undefined,
    boot.signal,
  );
  const target = find();
  if (target === undefined) throw new TypeError("a target that was there is gone");
  return target;
}
