// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A dialog for creating and editing resources as YAML, parsed in the same way as by `ctl apply` and
 * `ctl edit`.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { useState } from "react";
import { CodedError } from "../../../lib/base/errors.ts";
import { findReadOnlyChanges, readDocuments } from "../../../resources/text/document.ts";
import { type Api, decode, type Undecoded } from "../../core/connection/api.ts";
import { problemsOf } from "../../core/editor/assistance.ts";
import { Editor } from "../../core/editor/editor.tsx";
import { DraftDialog } from "../../core/parts/draft_dialog.tsx";
import { Form } from "../../core/parts/form.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { creation, put, update } from "../../core/preview/steps.ts";
import { findType } from "./known_types.ts";

interface Editing {
  title: string;
  start: string;
  /** The resource to edit. If undefined, the YAML creates resources. */
  stored?: Undecoded | undefined;
  /** Whether a document may replace an existing resource. */
  mayReplace?: boolean;
  /** Returns additional validation errors for a document's spec. */
  checkSpec?(protoSpec: Uint8Array): readonly string[];
  onClose(): void;
}

function read(text: string, { start, stored }: Editing) {
  const refusal = (why: string) => new CodedError("invalidArgument", why);
  const drafts = readDocuments(text, "the text");
  if (drafts.length === 0) throw refusal("Write or paste resources: each needs metadata and spec");
  if (stored !== undefined) {
    const { metadata } = drafts[0] ?? {};
    if (drafts.length > 1) throw refusal("The text must contain exactly one resource");
    const fixed = [
      ...(["namespace", "type", "id"] as const).filter((key) =>
        metadata?.[key] !== stored.metadata[key]
      ),
      // A pasted file has none of the keys that the server sets.
      ...new Set(findReadOnlyChanges(start, text)).intersection(
        new Set(findReadOnlyChanges("", text)),
      ),
    ];
    if (fixed.length > 0) {
      throw refusal(`${fixed.map((key) => `metadata.${key}`).join(", ")} cannot be edited`);
    }
  }
  return drafts.map(
    ({ metadata: { type: name, namespace, id, labels, annotations }, protoSpec }) => {
      const type = findType(name);
      if (type === undefined) throw refusal(`Clients cannot write ${name}`);
      return {
        type: { ...type, namespace },
        id,
        protoSpec,
        content: { labels, annotations, spec: fromBinary(type.schema, protoSpec) },
      };
    },
  );
}

/**
 * Renders the YAML editor. It keeps the resource version it was opened with, so that concurrent
 * changes are detected.
 */
export function DocumentDialog(props: Editing) {
  const [editing] = useState(props);
  const { title, stored, mayReplace, checkSpec, onClose } = editing;
  const [text, setText] = useState(editing.start);
  const propose = usePropose();
  const check = (written: string) => {
    try {
      return written === editing.start
        ? []
        : read(written, editing).flatMap(({ protoSpec }) => checkSpec?.(protoSpec) ?? []).map((
          message,
        ) => ({ message }));
    } catch (error) {
      return problemsOf(error);
    }
  };
  const plan = async (api: Api): Promise<Plan> => ({
    steps: await Promise.all(
      read(text, editing).map(({ type, id, content }) =>
        stored
          ? update(type, decode(type, stored), content)
          : mayReplace
          ? put(api, type, id, content)
          : creation(type, id, content)
      ),
    ),
  });
  const submit = (): void => propose({ title, plan, onDone: onClose });
  return (
    <DraftDialog title={title} isEdited={text !== editing.start} onClose={onClose}>
      <Form needs="None" onSubmit={submit}>
        <Editor label="YAML" value={text} onChange={setText} onSubmit={submit} check={check} />
      </Form>
    </DraftDialog>
  );
}
