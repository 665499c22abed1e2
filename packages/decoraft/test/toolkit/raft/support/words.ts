export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
export const getText = (data: Uint8Array): string => new TextDecoder().decode(data);
