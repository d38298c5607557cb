// SPDX-License-Identifier: AGPL-3.0-or-later

/** A dialog with a form, whose button opens the preview of its change. @module */

import type { ReactNode } from "react";
import type { Action } from "../parts/button.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { Form } from "../parts/form.tsx";
import type { Proposal } from "./proposal.ts";
import { usePropose } from "./propose.ts";

interface FormDialogProps extends Pick<Action, "needs" | "disabled"> {
  readonly title: string;
  /** Its title is that of the dialog by default. */
  proposal(): Omit<Proposal, "title"> & { readonly title?: string };
  onClose(): void;
  readonly children: ReactNode;
}

/** The form keeps its input until the change has been applied. */
export function FormDialog({ title, proposal, onClose, ...form }: FormDialogProps) {
  const propose = usePropose();
  return (
    <Dialog title={title} onClose={onClose}>
      <Form {...form} onSubmit={() => propose({ title, ...proposal(), onDone: onClose })} />
    </Dialog>
  );
}
