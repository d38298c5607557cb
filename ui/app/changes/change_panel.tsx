// SPDX-License-Identifier: AGPL-3.0-or-later

/** A side panel that shows the diff of one past change and can revert the change. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { codeOf } from "../../../base/errors.ts";
import { refOf, type Resource, type ResourceType } from "../../../cosi/resource.ts";
import { sameRecord } from "../../../cosi/state/same_record.ts";
import { HistoryService, type PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { pastContentText } from "../../../resources/text/past_change.ts";
import { specOf } from "../../../resources/text/print.ts";
import { fingerprint } from "../../core/preview/documents.ts";
import { type Api, fromWire } from "../../core/connection/api.ts";
import { useCall } from "../../core/hooks/call.ts";
import { pathOf } from "../../core/hooks/host.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts, Panel } from "../../core/parts/page.tsx";
import { Link } from "../../core/parts/text.tsx";
import { type Plan, usePropose } from "../../core/preview/proposal.ts";
import { creation, removal, update } from "../../core/preview/steps.ts";
import { findType, needToWrite } from "../resources/known_types.ts";

/**
 * Takes a compressed `data` field from the server's YAML, where it is decompressed. If the server
 * could not decompress it, the compressed bytes are kept.
 */
function plainSpec({ schema }: ResourceType, raw: { protoSpec: Uint8Array; yamlSpec: string }) {
  const spec = fromBinary(schema, raw.protoSpec);
  const { data } = "compressedData" in spec ? specOf(raw) as { data?: unknown } : {};
  return data && typeof data === "string"
    ? { ...spec, data, compressedData: new Uint8Array() }
    : spec;
}

async function findPlain(
  api: Api,
  type: ResourceType,
  id: string,
): Promise<Resource<ResourceType> | undefined> {
  try {
    const { resource } = await api.client(State).get(refOf(type, id));
    const raw = resource && fromWire(resource);
    return raw && { metadata: raw.metadata, spec: plainSpec(type, raw) };
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}

async function revertPlan(
  api: Api,
  type: ResourceType,
  { id, before, after }: PastChange,
): Promise<Plan> {
  const stored = await findPlain(api, type, id);
  const isAs = (content: PastChange["before"]): boolean =>
    stored === undefined || content === undefined
      ? stored === content
      : fingerprint(stored.spec) === fingerprint(plainSpec(type, content)) &&
        sameRecord(stored.metadata.labels, content.labels) &&
        sameRecord(stored.metadata.annotations, content.annotations);
  if (isAs(before)) {
    return { steps: [], problems: ["The resource already has its previous content."] };
  }
  const notes = isAs(after)
    ? []
    : ["The resource was changed again later. The later changes are also reverted."];
  if (before === undefined) {
    return { steps: stored ? [removal(type, stored)] : [], notes, name: id };
  }
  const content = {
    labels: before.labels,
    annotations: before.annotations,
    spec: plainSpec(type, before),
  };
  if (stored !== undefined) return { steps: [update(type, stored, content)], notes };
  return {
    steps: [creation(type, id, content)],
    notes: [
      ...notes,
      "The resource is created again. Data that was deleted or wiped with it is not restored.",
    ],
  };
}

/** Loads a change by its number and shows it. */
export function ChangePanel({ number, onClose }: { number: string; onClose(): void }) {
  const change = useCall(
    (api, signal) =>
      api.client(HistoryService).readChange({
        number: BigInt(/^\d{1,18}$/.test(number) ? number : 0),
      }, { signal }),
    [number],
  );
  return (
    <Panel title="Change" onClose={onClose}>
      <Load of={change} what="this change">{(value) => <Details change={value} />}</Load>
    </Panel>
  );
}

function Details({ change }: { change: PastChange }) {
  const propose = usePropose();
  const { id, verb, before, after, cluster } = change;
  const type = findType(change.type);
  if (type === undefined) {
    return <Notice title="The server is newer than this page">Reload the page.</Notice>;
  }
  const isSecret = type === ConfigSecret;
  const isKept = before !== undefined || after !== undefined;
  return (
    <>
      <Facts
        items={[
          ["Action", `${type.display.displayType} ${verb}`],
          [
            "ID",
            verb === "deleted" || isSecret
              ? id
              : <Link key="id" to={pathOf(refOf(type, id))}>{id}</Link>,
          ],
          ["User", nameOf(change.actor)],
          [
            "Time",
            new Date(change.timeMs).toLocaleString("en-GB", {
              dateStyle: "medium",
              timeStyle: "long",
            }),
          ],
        ]}
      />
      {isKept ? <Diff before={pastContentText(before)} after={pastContentText(after)} /> : (
        <Notice>
          No diff is available. The changed resource was too large to store in the history.
        </Notice>
      )}
      <div className="row">
        <Button
          label="Revert"
          icon="history"
          needs={needToWrite(type, cluster)}
          disabled={isSecret
            ? "Use batuta ctl secret revert"
            : !isKept && "The previous content is not in the history"}
          run={() =>
            propose({
              title: `Revert the change of ${id}`,
              verb: "Revert",
              plan: (api) => revertPlan(api, type, change),
            })}
        />
      </div>
    </>
  );
}
