// A library for LD_PRELOAD. It watches what a tested process does to files below the folder FILES_IN, in order.
//
// FILES_STOP_AT=N kills the process before its Nth change, as kill -9 does. FILES_LOG names a file that gets a line for
// each change and each sync. FILES_HOLD=NAME holds up each change of a PATH that ends with NAME: the library creates
// PATH.held, and waits until the test has deleted that file. Calls that do not go through the C library are not seen.
#define _GNU_SOURCE
#define _LARGEFILE64_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static atomic_long changes;

static void hold(const char *path) {
  char marker[4200];
  snprintf(marker, sizeof marker, "%s.held", path);
  syscall(SYS_close, syscall(SYS_openat, AT_FDCWD, marker, O_WRONLY | O_CREAT, 0600));
  while (!access(marker, F_OK)) usleep(10000);
}

static void seen(const char *what, const char *path, int is_change) {
  const char *folder = getenv("FILES_IN"), *log = getenv("FILES_LOG"), *stop = getenv("FILES_STOP_AT");
  if (!folder || strncmp(path, folder, strlen(folder))) return;
  const char *held = getenv("FILES_HOLD"), *found = held ? strstr(path, held) : NULL;
  if (is_change && found && !strcmp(found, held)) hold(path);
  if (log) {
    char line[4200];
    int length = snprintf(line, sizeof line, "%s %s\n", what, path + strlen(folder));
    long file = syscall(SYS_openat, AT_FDCWD, log, O_WRONLY | O_CREAT | O_APPEND, 0600);
    syscall(SYS_write, file, line, length);
    syscall(SYS_close, file);
  }
  if (is_change && atomic_fetch_add(&changes, 1) + 1 == (stop ? atol(stop) : 0)) {
    kill(getpid(), SIGKILL);
    pause();
  }
}

static void seen_open(const char *what, int file, int is_change) {
  char link[64], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length <= 0) return;
  path[length] = 0;
  seen(what, path, is_change);
}

int open64(const char *path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  if (flags & (O_CREAT | O_TRUNC)) seen("open", path, 1);
  return NEXT(open64)(path, flags, mode);
}

int mkdir(const char *path, mode_t mode) { return seen("mkdir", path, 1), NEXT(mkdir)(path, mode); }
int unlink(const char *path) { return seen("unlink", path, 1), NEXT(unlink)(path); }
int rename(const char *from, const char *to) { return seen("rename", to, 1), NEXT(rename)(from, to); }
int ftruncate64(int file, off64_t length) { return seen_open("resize", file, 1), NEXT(ftruncate64)(file, length); }
int fsync(int file) { return seen_open("sync", file, 0), NEXT(fsync)(file); }
int fdatasync(int file) { return seen_open("sync", file, 0), NEXT(fdatasync)(file); }
ssize_t write(int file, const void *bytes, size_t length) {
  return seen_open("write", file, 1), NEXT(write)(file, bytes, length);
}
ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t at) {
  return seen_open("write", file, 1), NEXT(pwrite64)(file, bytes, length, at);
}
