// SPDX-License-Identifier: AGPL-3.0-or-later

/** A side panel that shows the diff of one past change and can undo the change. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { HistoryService, type PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { pastContentText } from "../../../resources/text/past_change.ts";
import { useCall } from "../../core/hooks/call.ts";
import { pathOf } from "../../core/hooks/host.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts, Panel } from "../../core/parts/page.tsx";
import { Link } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { undoProposal } from "./undo_proposal.ts";
import { findType, needToWrite } from "../resources/known_types.ts";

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
  const name = useNamesIn([id])(id);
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
          ...name === id ? [] : [["Name", name] as const],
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
          label="Undo"
          icon="history"
          needs={needToWrite(type, cluster)}
          disabled={isSecret
            ? 'Use "batuta ctl secret revert"'
            : !isKept && "The previous content is not in the history"}
          run={() => propose(undoProposal(change, name))}
        />
      </div>
    </>
  );
}
