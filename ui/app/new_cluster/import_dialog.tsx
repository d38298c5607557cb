// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that loads a cluster template into the "Create cluster" form. @module */

import { useState } from "react";
import { CodedError } from "../../../lib/base/errors.ts";
import { decodeText } from "../../../lib/base/text_encoding.ts";
import { faultsOf } from "../../../resources/templates/faults.ts";
import { isTemplate } from "../../../resources/templates/parse.ts";
import { Editor } from "../../core/editor/editor.tsx";
import { DraftDialog } from "../../core/parts/draft_dialog.tsx";
import { Form } from "../../core/parts/form.tsx";
import { Failure } from "../../core/parts/load.tsx";
import { Text } from "../../core/parts/text.tsx";
import { formatList } from "../../core/text/format.ts";
import type { ClusterDraft } from "./cluster_draft.ts";
import { type ChosenFiles, importTemplate } from "./template_import.ts";

interface ImportProps {
  /** The form's own template, for editing fields that have no control. */
  readonly initial: string;
  minorOf(version: string): number;
  onImport(draft: ClusterDraft): void;
  onClose(): void;
}

const MAX_FILE_BYTES = 4 << 20;

async function readChosen(file: File): Promise<[string, string]> {
  if (file.size > MAX_FILE_BYTES) {
    throw new CodedError("invalidArgument", `"${file.name}" is larger than the limit of 4 MiB`);
  }
  return [file.name, decodeText(new Uint8Array(await file.arrayBuffer()), file.name)];
}

/** Takes a pasted or chosen template, and the files that it names. */
export function ImportDialog({ initial, minorOf, onImport, onClose }: ImportProps) {
  const [text, setText] = useState(initial);
  const [files, setFiles] = useState<ChosenFiles>(new Map());
  const [error, setError] = useState<unknown>();
  const choose = async (chosen: readonly File[]) => {
    const read = await Promise.all(chosen.map(readChosen));
    const [template, second] = read.filter(([, content]) => isTemplate(content));
    if (template && second) {
      const problem = `"${template[0]}" and "${second[0]}" are both templates`;
      throw new CodedError("invalidArgument", `${problem}; choose one of them`);
    }
    if (template) setText(template[1]);
    setFiles(new Map([...files, ...read]));
    setError(undefined);
  };
  const check = async (current: string) => {
    if (current.trim() === "") return [];
    return await importTemplate(current, files, minorOf).then(() => [], (failure) => {
      if (faultsOf(failure).length === 0) throw failure;
      return faultsOf(failure).filter(({ file }) => file === "template");
    });
  };
  return (
    <DraftDialog
      title={initial ? "Edit as template" : "Import a template"}
      isEdited={text !== initial}
      onClose={onClose}
    >
      <Form
        submit="Load into the form"
        disabled={text.trim() === "" && "Choose a file or paste a template"}
        onSubmit={() => importTemplate(text, files, minorOf).then(onImport, setError)}
      >
        <label className="field template-files">
          Template, and the files that it names
          <input
            type="file"
            multiple
            onChange={(event) => choose([...event.currentTarget.files ?? []]).catch(setError)}
          />
        </label>
        {files.size > 0 && (
          <small className="muted">
            <Text value={`Chosen: ${formatList([...files.keys()], 10)}`} />
          </small>
        )}
        <Editor
          key={files}
          label="Template"
          value={text}
          onChange={setText}
          check={check}
          placeholder="kind: Cluster"
        />
        <p className="muted">
          The template replaces the content of the form. All its settings are kept; comments are
          kept only in files and in patches that are written as text.
        </p>
        {error !== undefined && <Failure what="import the template" error={error} />}
      </Form>
    </DraftDialog>
  );
}
