// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts Talos machine events to readable text. Phase and task events, dozens per boot, are
 * skipped.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { wordsOf } from "../../../lib/base/words.ts";
import {
  AddressEventSchema,
  ConfigLoadErrorEventSchema,
  MachineStatusEvent_MachineStage as Stage,
  MachineStatusEventSchema,
  SequenceEvent_Action as Sequence,
  SequenceEventSchema,
  ServiceStateEvent_Action as Service,
  ServiceStateEventSchema,
} from "../../../proto/gen/talos/machine_pb.ts";

interface Words {
  readonly kind: string;
  readonly text: string;
  readonly isFailure?: boolean;
}

/**
 * Returns `undefined` for a skipped or malformed event. Configuration errors may quote the
 * configuration, so they need `seesConfig`.
 */
export function describeEvent(
  typeUrl: string,
  value: Uint8Array,
  seesConfig: boolean,
): Words | undefined {
  try {
    switch (typeUrl.split("/").at(-1)) {
      case "machine.MachineStatusEvent": {
        const { stage, status } = fromBinary(MachineStatusEventSchema, value);
        const readiness = stage !== Stage.RUNNING ? "" : status?.ready ? ", ready" : ", not ready";
        return { kind: "stage", text: wordsOf(Stage[stage]) + readiness };
      }
      case "machine.SequenceEvent": {
        const { sequence, action, error } = fromBinary(SequenceEventSchema, value);
        const end = error
          ? `failed: ${error.message}`
          : action === Sequence.START
          ? "began"
          : "ended";
        return { kind: "sequence", text: `${sequence} ${end}`, isFailure: error !== undefined };
      }
      case "machine.ServiceStateEvent": {
        const { service, action, message } = fromBinary(ServiceStateEventSchema, value);
        const text = `${service} ${wordsOf(Service[action])}${message && `: ${message}`}`;
        return { kind: "service", text, isFailure: action === Service.FAILED };
      }
      case "machine.AddressEvent": {
        const { hostname, addresses } = fromBinary(AddressEventSchema, value);
        return { kind: "network", text: `${hostname} has ${addresses.join(", ") || "no address"}` };
      }
      case "machine.ConfigLoadErrorEvent":
      case "machine.ConfigValidationErrorEvent": {
        const why = seesConfig ? `: ${fromBinary(ConfigLoadErrorEventSchema, value).error}` : "";
        return { kind: "configuration", text: `refused${why}`, isFailure: true };
      }
      default:
        return undefined;
    }
  } catch {
    return undefined;
  }
}
