// The libraries that a script imports are not installed for the check, so their types are unknown.
declare module "*";
