// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC event sink, which receives the Talos events that machines send through the tunnel.
 *
 * @module
 */

import { create, fromBinary } from "@bufbuild/protobuf";
import { Code as ErrorKind } from "../../proto/gen/talos/common_pb.ts";
import { EventResponseSchema, EventSinkService } from "../../proto/gen/siderolink/events_pb.ts";
import {
  type MachineStatusEvent,
  MachineStatusEventSchema,
  SequenceEventSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";

/** An event as received. */
export interface MachineEvent {
  /** The ID that the machine gave the event. A redelivered event has the same ID. */
  readonly id: string;
  readonly typeUrl: string;
  readonly value: Uint8Array;
}

/** Stores events. The sender is identified only by its tunnel address. */
export interface EventPort {
  /**
   * Resolves when the event is stored, which acknowledges it; after an error the machine sends the
   * event again. Throws `permissionDenied` for an address that belongs to no machine.
   */
  publish(remoteAddress: string, event: MachineEvent): Promise<void>;
}

/** Creates the event sink service, which passes each event to `port`. */
export function eventSinkService(port: EventPort): Service {
  return implementService(EventSinkService, {
    publish: async (request, { remoteAddress }) => {
      await port.publish(remoteAddress, {
        id: request.id,
        typeUrl: request.data?.typeUrl ?? "",
        value: request.data?.value ?? new Uint8Array(),
      });
      return create(EventResponseSchema);
    },
  });
}

// The Events call of the machine API uses a longer type URL prefix for the same messages.
const STATUS_TYPE = /(?:^|\/)machine\.MachineStatusEvent$/;

const SEQUENCE_TYPE = /(?:^|\/)machine\.SequenceEvent$/;

/**
 * The error text of an event that reports a failed Talos sequence, or `undefined` for any other
 * event.
 */
export function failureOf(event: MachineEvent): string | undefined {
  if (!SEQUENCE_TYPE.test(event.typeUrl)) return undefined;
  try {
    const { sequence, error } = fromBinary(SequenceEventSchema, event.value);
    // A sequence that had to wait for another one has not failed.
    return error === undefined || error.code !== ErrorKind.FATAL
      ? undefined
      : `${sequence}: ${error.message}`;
  } catch {
    return undefined;
  }
}

/** The machine status in an event, or `undefined` for other or malformed events. */
export function statusOf(event: MachineEvent): MachineStatusEvent | undefined {
  if (!STATUS_TYPE.test(event.typeUrl)) return undefined;
  try {
    return fromBinary(MachineStatusEventSchema, event.value);
  } catch {
    return undefined;
  }
}
