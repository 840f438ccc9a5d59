import { h } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Field, Form } from './form.ts';
import { note, type View } from './layout.ts';

interface ConfirmProps {
  /** The text of the button that opens the dialog, and of the button that confirms. */
  readonly action: string;
  /** A shorter text for the button that opens the dialog, and the one that confirms. */
  readonly button?: string;
  /** The name that the user must type. */
  readonly name: string;
  /** What the action will do, and what cannot be undone. */
  readonly children?: View;
  /** The dialog stays open and shows the error if this fails. */
  run(): Promise<unknown>;
}

/** A button for a destructive action. It asks for the name of the thing before it acts. */
export function Confirm(props: ConfirmProps): View {
  const [isOpen, setOpen] = useState(false);
  const label = `${props.action} ${props.name}`;
  return [
    h(
      'button',
      { type: 'button', class: 'danger', 'aria-label': label, onClick: () => setOpen(true) },
      props.button ?? props.action,
    ),
    isOpen && h(ConfirmDialog, { ...props, closed: () => setOpen(false) }),
  ];
}

function ConfirmDialog({
  action,
  button = action,
  name,
  children,
  run,
  closed,
}: ConfirmProps & { closed(): void }): View {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const close = (): void => dialog.current?.close();
  const submit = async ({ typed = '' }): Promise<string> => {
    if (visible(typed) !== visible(name)) throw new Error('The name does not match, so nothing was changed');
    await run();
    close();
    return '';
  };
  const cancel = h('button', { type: 'button', onClick: close }, 'Cancel');
  return h(
    'dialog',
    { ref: dialog, onClose: closed, 'aria-labelledby': id },
    h('h2', { id }, `${action} `, h('code', null, name), '?'),
    note(children),
    h(Form, { action: button, submit, beside: cancel }, h(Field, { label: 'Type the name to confirm', name: 'typed' })),
  );
}

/** Spaces and control characters are ignored, because nobody can tell from the page which ones a name has. */
function visible(name: string): string {
  return name.normalize().replace(/[\s\p{C}]/gu, '');
}
