import java.io.*;
import java.security.cert.*;
import java.util.*;

/** Prints a verdict on each certificate in each directory, given its root.pem and crl.pem. */
public class Verify {
  static InputStream read(String dir, String name) throws IOException {
    return new FileInputStream(dir + "/" + name + ".pem");
  }

  public static void main(String[] dirs) throws Exception {
    var factory = CertificateFactory.getInstance("X.509");
    for (String dir : dirs) {
      var root = (X509Certificate) factory.generateCertificate(read(dir, "root"));
      var lists = new CollectionCertStoreParameters(factory.generateCRLs(read(dir, "crl")));
      var options = new PKIXParameters(Set.of(new TrustAnchor(root, null)));
      options.addCertStore(CertStore.getInstance("Collection", lists));
      for (String name : List.of("wiki.lab", "ca.lab", "old.lab")) {
        var path = factory.generateCertPath(List.of(factory.generateCertificate(read(dir, name))));
        try {
          CertPathValidator.getInstance("PKIX").validate(path, options);
          System.out.println("OK");
        } catch (CertPathValidatorException error) {
          System.out.println(error.getReason());
        }
      }
    }
  }
}
