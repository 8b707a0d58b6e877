# notes:1 is the image of examples/webapp. It has litefs, and starts `litefs serve` as the user 65532.
FROM notes:1
COPY litefs.yml /etc/litefs.yml
