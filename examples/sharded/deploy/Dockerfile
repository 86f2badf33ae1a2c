# `build-image` prepares the context: `root` has the program and its libraries, and `data` is empty.
FROM scratch
COPY root /
# A new volume of Docker takes the owner of the directory that it covers.
COPY --chown=65532:65532 data /data
USER 65532:65532
# In Kubernetes, the top of a volume belongs to root, so the instance could not make it private.
ENV PATH=/usr/local/bin QUORATE_DATA_DIR=/data/instance
# There is no /tmp, and `restore --check` needs room for a copy of the store.
ENV TMPDIR=/data
ENTRYPOINT ["sharded"]
CMD ["0.0.0.0:8000"]
