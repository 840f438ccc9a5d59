/** Where a plug-in was found. `expectedName` is the name that it must declare, if it was found by name. */
export type PluginSource =
  | { readonly kind: 'first-party'; readonly text: string; readonly expectedName: string }
  | { readonly kind: 'package'; readonly text: string; readonly url: string; readonly expectedName: string | undefined }
  | { readonly kind: 'path'; readonly text: string; readonly url: string; readonly expectedName: undefined };
