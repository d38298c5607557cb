// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows one resource as YAML, with actions to edit and delete it. @module */

import { useMemo, useState } from "react";
import { writtenMs } from "../../../lib/cosi/resource.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { yamlDocument } from "../../../resources/text/print.ts";
import { decode } from "../../core/connection/api.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useLastKnown, useRawResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Code, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { removal } from "../../core/preview/steps.ts";
import { shortType } from "../../core/text/type_name.ts";
import { DocumentDialog } from "./document_dialog.tsx";
import { findType, holdsSecrets, MASK, needToWrite } from "./known_types.ts";

/** Renders the resource page. The parameters are the type and the ID. */
export function ResourceScreen({ params: [name = "", id = ""] }: { params: readonly string[] }) {
  const { navigate } = useHost();
  const propose = usePropose();
  const type = findType(name);
  const full = type?.type ?? name;
  const [namespace] = useParam("namespace", type?.namespace ?? "default");
  const [isEditing, setEditing] = useState(false);
  const address = `${namespace}/${full}/${id}`;
  const [revealed, reveal] = useState("");
  const isMasked = type !== undefined && holdsSecrets(type) && revealed !== address;
  const remote = useLastKnown(
    mapRemote(useRawResources({ type: full, namespace }, { id }), (all) => all[0]),
    address,
  );
  const stored = remote.value;
  const list = path`/resources/${full}`;
  const actions: Action[] = isMasked && stored
    ? [{ label: "Reveal", run: () => reveal(address) }]
    : [];
  if (type && stored && typeof type.access === "object") {
    const { owner, labels } = stored.metadata;
    const needs = needToWrite(
      type,
      permissionsOf(type).cluster?.by === "id" ? id : labels[LABEL_CLUSTER],
    );
    const disabled = remote.status === "gone"
      ? "The resource was deleted"
      : owner !== "" && `The resource is managed by ${owner}`;
    const plan = (): Plan => ({
      steps: [removal({ ...type, namespace }, decode(type, stored))],
      name: id,
    });
    actions.push(
      {
        label: "Edit",
        key: "e",
        needs,
        disabled: disabled || isMasked && "Reveal the resource first",
        run: () => setEditing(true),
      },
      { label: "Changes", run: () => navigate(path`/changes?q=${`${shortType(full)} ${id}`}`) },
      {
        label: "Delete",
        kind: "danger",
        needs,
        disabled,
        run: () =>
          propose({ title: `Delete ${id}`, verb: "Delete", plan, onDone: () => navigate(list) }),
      },
    );
  }
  return (
    <Page
      title={id}
      crumbs={[{ label: "Resources", to: "/resources" }, { label: shortType(full), to: list }]}
      actions={actions}
      why={useMemo(() => [{ namespace, type: full, id }], [namespace, full, id])}
      badge={stored?.metadata.phase === "tearingDown" && remote.status !== "gone" && (
        <Badge tone="changing">being removed</Badge>
      )}
      summary={stored && (
        <>
          Version {stored.metadata.version}, updated <Time ms={writtenMs(stored.metadata)} />
        </>
      )}
    >
      <Load
        of={remote}
        what="this resource"
        empty={
          <Empty title="There is no such resource">
            This page updates when the resource is created.
          </Empty>
        }
      >
        {(value) => (
          <div className="whole">
            <Code
              yaml
              label="Document"
              text={yamlDocument(isMasked ? { ...value, yamlSpec: `"${MASK}"\n` } : value)}
            />
          </div>
        )}
      </Load>
      {isEditing && stored && (
        <DocumentDialog
          title={`Edit ${id}`}
          start={yamlDocument(stored)}
          stored={stored}
          onClose={() => setEditing(false)}
        />
      )}
    </Page>
  );
}
